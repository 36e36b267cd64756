name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.ref }}
  cancel-in-progress: true

jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      # The tests install Debian 12's packages, create namespaces and mount file systems.
      image: rust:1.95-bookworm
      options: --privileged
    env:
      CARGO_TARGET_DIR: /var/cache/watershed
      CARGO_INCREMENTAL: "0"
      # The runners have cgroup v2. Prometheus's test scripts and released binaries are not in this repository.
      TEST_WITHOUT: kubernetes,promqltest,releases
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/cache@v4
        with:
          # The test clients, without the build output, which is too large for a cache.
          path: /var/cache/watershed/foreign
          key: foreign-${{ hashFiles('tests/foreign/**/package-lock.json', 'tests/foreign/*.lock', 'xtask/src/prepare.rs', 'xtask/src/prepare/*') }}
      - run: apt-get update && apt-get install --yes --no-install-recommends python3-venv procps
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
