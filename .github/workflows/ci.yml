name: CI

on:
  push:
    branches: [main]
  pull_request:
  # Each week, and before a release, also the long tests.
  schedule:
    - cron: "17 3 * * 1"
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  linux:
    runs-on: ubuntu-latest
    timeout-minutes: ${{ (github.event_name == 'schedule' || github.ref_type == 'tag') && 360 || 90 }}
    container:
      # The tests install Debian 12's packages, create namespaces and mount file systems.
      image: rust:1.100-bookworm
      options: --privileged
    env:
      CARGO_TARGET_DIR: /var/cache/watershed
      CARGO_INCREMENTAL: "0"
      IS_LONG: ${{ github.event_name == 'schedule' || github.ref_type == 'tag' }}
      # The runners have cgroup v2. Prometheus's test scripts and the old lake are not in this repository.
      TEST_WITHOUT: kubernetes,promqltest,old-lake
    steps:
      - uses: actions/checkout@v4
        with:
          # Released binaries are built from the history.
          fetch-depth: 0
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/cache@v4
        with:
          # The test clients, without the build output, which is too large for a cache.
          path: /var/cache/watershed/foreign
          key: foreign-${{ env.IS_LONG }}-${{ hashFiles('tests/foreign/**/package-lock.json', 'tests/foreign/*.lock', 'xtask/src/prepare.rs', 'xtask/src/prepare/*', 'xtask/src/test/releases.rs') }}
      - run: apt-get update && apt-get install --yes --no-install-recommends python3-venv procps
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - if: env.IS_LONG == 'false'
        run: TEST_WITHOUT="$TEST_WITHOUT,releases" .ci/run
      - if: env.IS_LONG == 'true'
        run: |
          cargo xtask lint
          cargo xtask prepare --system --all
          cargo xtask test --all --ci

  macos:
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - run: cargo build --locked --bin watershed
      - run: deploy/package/try.sh target/debug/watershed
