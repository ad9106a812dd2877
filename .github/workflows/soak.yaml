# What is too long for CI: simulator seeds that have never run, the soak tier, old libraries, the newest
# Node.js, and the smoke test under Wine.
name: Soak

on:
  schedule:
    - cron: "41 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  seeds:
    name: New simulator seeds
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 24
      - run: npm ci
      # A failure prints the command that repeats it.
      - run: npm run sim -- --from "$(date +%y%m%d)000" --seeds 20 --once --workers 4 --keep-going
      - run: npm run sim -- races --seed "$(date +%y%m%d)" --runs 20
      - run: npm run sim -- races --seed "$(date +%y%m%d)000" --seeds 200 --triples 20 --runs 40

  soak:
    name: The soak tier, other installers and databases
    runs-on: ubuntu-latest
    # The tests of network faults create network namespaces.
    container:
      image: node:24-bookworm
      options: --init --privileged
    timeout-minutes: 250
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
      - run: bash .ci/run nightly

  newest:
    name: npm test on the newest Node.js
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: latest
      - run: npm ci
      - run: npm test

  oldest:
    name: Adapters with the oldest versions that the manual names
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      - run: sudo apt-get update && sudo apt-get install -y postgresql mariadb-server-core
      - run: npm ci
      - run: npm run test:adapters -- --oldest

  wine:
    name: Smoke test under Wine
    runs-on: ubuntu-latest
    # Only Linux is supported, so this holds up no release.
    continue-on-error: true
    container:
      image: node:22-bookworm
      options: --init
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: apt-get update && apt-get install -y --no-install-recommends wine wine64
      - run: npm ci
      - run: |
          build=node-$(node --version)-win-x64
          curl --fail --silent --show-error --output /tmp/node.zip "https://nodejs.org/dist/$(node --version)/$build.zip"
          unzip -q /tmp/node.zip -d /tmp
          test/system/smoke/wine.sh "/tmp/$build"
