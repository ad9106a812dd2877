# CI tests the adapters with pinned versions. This finds out when a library's newest release breaks one.
name: Adapters with the newest libraries

on:
  schedule:
    - cron: "23 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  newest:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: lts/*
      - run: sudo apt-get update && sudo apt-get install -y postgresql mariadb-server-core
      - run: npm ci
      - name: Replace the pinned versions of the libraries that have an adapter or a recipe
        working-directory: test/system/adapters
        run: |
          for name in @apollo/{datasource-rest,server,server-plugin-response-cache} \
            @fastify/{cookie,rate-limit,session} @opentelemetry/{api,sdk-metrics,sdk-trace} \
            bentocache cache-manager express express-rate-limit express-session fastify keyv @keyv/redis \
            next rate-limiter-flexible react react-dom unstorage; do
            npm pkg set "devDependencies.$name=latest"
          done
          cd recipes
          # cache-manager needs Keyv 5.
          for name in $(jq -r '.devDependencies | del(.keyv) | keys[]' package.json); do
            npm pkg set "devDependencies.$name=latest"
          done
      - run: npm run test:adapters -- --project current
        env:
          # A library for Redis in the same folder may not yet allow a new major version of its peer.
          npm_config_force: true

  next:
    name: The newest patch of Next.js ${{ matrix.minor }}
    strategy:
      fail-fast: false
      matrix:
        # The versions that docs/adapters.md names.
        minor: ["15.5", "16.0", "16.1", "16.2", "16.3", "16.4", "16.5"]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: lts/*
      - run: npm ci
      - run: npm pkg set "devDependencies.next=${{ matrix.minor }}.x"
        working-directory: test/system/adapters/previous
      - run: npm run test:adapters -- --project previous next.spec
