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
      - uses: actions/checkout@v7
      - run: rustup toolchain install 1.100 --profile minimal --component llvm-tools && rustup default 1.100
      # The wheel needs Python 3.15, and setup-python has no builds for a Debian container.
      - uses: mamba-org/setup-micromamba@v3
        with:
          environment-name: python
          create-args: -c conda-forge python=3.15
      - run: |
          mkdir "$RUNNER_TEMP/bin"
          ln -s "$MAMBA_ROOT_PREFIX/envs/python/bin/python3" "$RUNNER_TEMP/bin/"
          echo "$RUNNER_TEMP/bin" >>"$GITHUB_PATH"
      - run: scripts/package
      - run: scripts/test-packages
      - uses: actions/upload-artifact@v7
        with:
          name: seedlog-${{ matrix.os }}
          path: target/packages/*
          if-no-files-found: error
