# A tag vVERSION builds the release's files and attaches them to a draft release, which a maintainer publishes.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  clients:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - name: Check that the tag names the version
        run: test "$GITHUB_REF_NAME" = "v$(scripts/release --version)"
      - uses: actions/setup-node@v7
        with: {node-version: 20}
      - uses: actions/setup-java@v6
        with: {distribution: temurin, java-version: 17}
      - run: scripts/release --only clients --out files
      - run: scripts/check-release --only clients files
      - uses: actions/upload-artifact@v7
        with: {name: clients, path: files}

  linux:
    needs: clients
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      # On Debian 12, so that the programs need no newer glibc than the manual says.
      - name: Build the archive and the package
        run: >-
          docker run --rm --volume "$PWD:/source" --workdir /source --env CARGO_TARGET_DIR=/tmp/target
          --env RELEASE_IS_PUBLISHED=yes rust:1.95-bookworm
          sh -c 'rustup component add llvm-tools && scripts/release --only programs --out files'
      - run: sudo env CI=true scripts/check-release --only programs files
      - uses: actions/upload-artifact@v7
        with: {name: "programs-${{ matrix.runner }}", path: files}

  macos:
    needs: clients
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install && rustup component add llvm-tools
      - run: scripts/release --only programs --out files
      - uses: actions/upload-artifact@v7
        with: {name: programs-macos, path: files}

  image:
    needs: clients
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - name: Build the image, and use it through compose.yaml
        run: |
          docker compose -f deploy/compose.yaml up --detach
          docker compose -f deploy/compose.yaml run --rm -T ledger migrate
          curl --fail --retry 30 --retry-delay 2 --retry-all-errors http://127.0.0.1:7421/healthz
          docker compose -f deploy/compose.yaml exec -T node-1 lease-store cluster init --hold-off 0s
          for path in 7421/readyz 7431/readyz 7441/readyz 7450/healthz; do
            curl --fail --retry 30 --retry-delay 2 --retry-all-errors "http://127.0.0.1:$path"
          done
          docker compose -f deploy/compose.yaml exec -T node-1 fence lock release-check --wait 30s -- true
          docker compose -f deploy/compose.yaml down --volumes
      - name: Save the image
        shell: bash
        run: |
          version=${GITHUB_REF_NAME#v}
          mkdir files
          docker save "lease-store:$version" | gzip >"files/lease-store-$version-image-$(dpkg --print-architecture).tar.gz"
      - uses: actions/upload-artifact@v7
        with: {name: "image-${{ matrix.runner }}", path: files}

  draft:
    needs: [clients, linux, macos, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with: {path: parts}
      - name: Merge the files and their checksums
        run: |
          mkdir files
          find parts -type f ! -name SHA256SUMS -exec mv -t files {} +
          find parts -name SHA256SUMS -exec sort -k 2 -o files/SHA256SUMS {} +
          cd files
          sha256sum --check SHA256SUMS
          sha256sum -- *-image-* >>SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." files/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
