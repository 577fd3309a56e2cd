name: ci

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 5 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  suites:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        shell: bash
        run: |
          suites=$(scripts/test --list)
          names=$(jq --raw-input --null-input --compact-output '[inputs]' <<<"$suites")
          echo "names=$names" >>"$GITHUB_OUTPUT"

  test:
    needs: suites
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.suites.outputs.names) }}
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install
      # The suites that run tests share one build of the dependencies.
      - uses: Swatinem/rust-cache@v2
        with:
          shared-key: ${{ (matrix.suite == 'lint' || matrix.suite == 'dependencies' || matrix.suite == 'verify') && matrix.suite || 'tests' }}
      - uses: actions/cache@v6
        with:
          path: |
            ~/.cache/lease-store
            ~/.m2/repository
            ~/.npm
          key: tools-${{ matrix.suite }}-${{ hashFiles('scripts/**', '**/pom.xml', '**/package-lock.json') }}
          restore-keys: tools-${{ matrix.suite }}-
      # scripts/test gets cargo-nextest, cargo-deny, mdBook, Redis 8, PostgreSQL 18 and MySQL with it.
      - uses: mamba-org/setup-micromamba@v3
      # As root, to install packages and to mount a small disk. Maven ignores HOME, so it is told where its cache is.
      - run: >-
          sudo env "PATH=$PATH" "HOME=$HOME" "MAVEN_OPTS=-Dmaven.repo.local=$HOME/.m2/repository" CI=true
          scripts/test ${{ matrix.suite }}
      - name: Let the cache steps read what root wrote
        run: sudo chown -R --from=root "$USER" "$HOME"

  # Every case of the sweeps, of which a change runs a sample.
  sweeps:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
      - run: >-
          sudo env "PATH=$PATH" "HOME=$HOME" CI=true LEASE_TEST_SAMPLE=all
          scripts/test rust clients examples timed simulation postgres-18 seeds

  stalls:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
      - run: sudo env "PATH=$PATH" "HOME=$HOME" CI=true scripts/test --stalls

  soak:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install && rustup component add llvm-tools
      - run: sudo env "PATH=$PATH" "HOME=$HOME" CI=true scripts/soak

  compat:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      # It builds the last release from its commit.
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - run: sudo env "PATH=$PATH" "HOME=$HOME" CI=true scripts/compat

  mutants:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      # Its patch is applied as a three-way merge, which needs the files that it was made from.
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - run: sudo scripts/install-packages postgresql
      - run: scripts/mutants

  # A user with Rust and nothing else: the tests pass, and name what they skip.
  unprivileged:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    container:
      image: rust:1.95-bookworm
      options: --init
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install && useradd --create-home tester && chown -R tester .
      - run: runuser --user tester -- env -u CI -u CARGO_HOME HOME=~tester scripts/test
        shell: bash
      - run: runuser --user tester -- env -u CI -u CARGO_HOME HOME=~tester scripts/test --all
        shell: bash

  # sqlx-core is exempt from semantic versioning, so a release of sqlx can break the client without any change of ours.
  newest-sqlx:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
      - run: sudo env "PATH=$PATH" "HOME=$HOME" CI=true scripts/check-newest-sqlx

  # An advisory appears without any change of ours: asked every day, and it never blocks a pull request.
  advisories:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
      - run: scripts/deny check advisories
