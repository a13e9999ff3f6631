# Builds and tests the archive and the wheel for each platform. Publishes nothing.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  package:
    strategy:
      fail-fast: false
      matrix:
        # The container fixes the version of glibc that is linked into the programs.
        include:
          - { os: ubuntu-24.04, container: "rust:1.100-bookworm" }
          - { os: ubuntu-24.04-arm, container: "rust:1.100-bookworm" }
          - { os: macos-latest }
    runs-on: ${{ matrix.os }}
    container: ${{ matrix.container }}
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.100 --profile minimal --component llvm-tools && rustup default 1.100
      - if: matrix.container
        run: apt-get update && apt-get install -y python3-venv
      - run: scripts/package
      - run: scripts/test-packages
      - uses: actions/upload-artifact@v4
        with:
          name: seedlog-${{ matrix.os }}
          path: target/packages/*
          if-no-files-found: error
