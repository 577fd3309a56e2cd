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
  test:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      # scripts/test gets Redis 8 with it.
      - uses: mamba-org/setup-micromamba@v2
      # As root: it installs what the tests need beside Rust, and mounts a small disk to fill up. Nothing may be skipped.
      - run: sudo env "PATH=$PATH" "HOME=$HOME" .ci/run

  soak:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
      - run: sudo env "PATH=$PATH" "HOME=$HOME" CI=true scripts/soak

  compat:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      # It builds the earlier releases from their commits.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: scripts/compat

  mutants:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      # Its patch is applied as a three-way merge, which needs the files that it was made from.
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: scripts/mutants

  # A user with Rust and nothing else: the tests pass, and name what they skip.
  unprivileged:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    container:
      image: rust:1.95-bookworm
      options: --init
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install && useradd --create-home tester && chown -R tester .
      - run: runuser --user tester -- env -u CI -u CARGO_HOME HOME=~tester scripts/test
        shell: bash

  book:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - run: cargo install --locked mdbook && mdbook build

  # An advisory appears without any change of ours: asked every day, and it never blocks a pull request.
  advisories:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - run: make advisories
