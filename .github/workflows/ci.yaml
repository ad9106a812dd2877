name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  parts:
    name: ${{ matrix.part }}
    strategy:
      fail-fast: false
      matrix:
        part: [check, smoke, simulations, parallel, sequential, upgrade, adapters, availability]
    runs-on: ubuntu-latest
    # As root in a Debian container, the script installs the programs that the tests need, and the oldest
    # supported Node.js for `npm test`. The tests of network faults create network namespaces.
    container:
      image: node:24-bookworm
      options: --init --privileged
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          # The upgrade tests build the earlier releases from their commits.
          fetch-depth: 0
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: bash .ci/run ${{ matrix.part }}
        env:
          REPORTS: .tools/reports
      - uses: actions/upload-artifact@v6
        if: ${{ !cancelled() }}
        with:
          name: reports-${{ matrix.part }}
          path: .tools/reports
          include-hidden-files: true

  lts:
    name: Smoke test and npm test on the current LTS, ${{ matrix.os }}
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    # Only Linux is supported, so the other systems hold up no release.
    continue-on-error: ${{ matrix.os != 'ubuntu-latest' }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: lts/*
      - run: npm ci
      - name: Check that a local cluster starts, serves a key and stops
        shell: bash
        run: |
          RINGHOLD_DETACH=1 npm start
          node dist/src/cli/main.js set greeting hello
          node dist/src/cli/main.js cluster stop
      - run: npm run test:smoke
      - run: npm test
        if: ${{ !cancelled() }}

  image:
    name: Image
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: docker build --tag ringhold --file cluster/deploy/Dockerfile .
      - name: Check that a node from the image serves a key and has the package's version
        run: |
          docker run --detach --name node --env RINGHOLD_SECRET="$(openssl rand -hex 32)" ringhold
          docker exec node ringhold set greeting hello --timeout 60s
          test "$(docker exec node ringhold get greeting)" = hello
          docker exec node ringhold status --json | grep --fixed-strings "\"$(jq --raw-output .version package.json)"
