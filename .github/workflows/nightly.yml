# Installs the tools, and calls the parts of scripts/nightly.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
env:
  RUSTUP_TOOLCHAIN: "1.95"
jobs:
  part:
    runs-on: ubuntu-latest
    permissions: { actions: read, contents: read }
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        part:
          - slow-tests served-clients test-libraries
          - examples
          - replays
          - stores
          - services
          - both-clocks
          - repetition
          - compare-clocks
          - apache-kafka
          - library-programs spring-config workflows
          - mutation crates
          - book
          - api
          - macos
    steps:
      - uses: actions/checkout@v4
        with: { fetch-depth: 0 }
      - run: rustup toolchain install 1.95 --profile minimal
      - uses: actions/setup-go@v5
        with: { go-version: stable, cache: false }
      - uses: actions/setup-node@v4
        with: { node-version: 24 }
      # For the tests of `--isolate`.
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - if: matrix.part == 'stores'
        uses: mamba-org/setup-micromamba@v2
        with:
          environment-name: stores
          create-args: -c conda-forge mysql-server mysql-client mongodb
      - if: matrix.part == 'book'
        run: cargo install mdbook --version 0.5.2 --locked
      # Every commit on main is released, so also compare with the last one that passed this workflow.
      - if: matrix.part == 'api'
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          passed=$(gh run list --workflow nightly.yml --branch main --status success --limit 1 --json headSha --jq '.[].headSha')
          echo "LAST_PASSED_COMMIT=$passed" >>"$GITHUB_ENV"
      # A login shell activates the environment with the stores.
      - shell: bash -el {0}
        run: scripts/nightly ${{ matrix.part }}
      - if: matrix.part == 'book'
        uses: actions/upload-artifact@v4
        with: { name: book, path: target/book, retention-days: 7 }
  # The virtual machine is made of the packages of Debian 12.
  arm:
    runs-on: ubuntu-latest
    container: rust:1.95-bookworm
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal
      - run: scripts/nightly arm
  # So are the images. The container is privileged so that it can allow user namespaces.
  images:
    runs-on: ubuntu-latest
    container:
      image: rust:1.95-bookworm
      options: --privileged --volume /tmp
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal
      - uses: actions/setup-go@v5
        with: { go-version: stable, cache: false }
      - run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - uses: mamba-org/setup-micromamba@v2
        with:
          environment-name: compose
          create-args: -c conda-forge docker-compose
      - run: cp "$MAMBA_ROOT_PREFIX/envs/compose/bin/docker-compose" /usr/local/bin
      - run: scripts/nightly images
  # Only a workflow can run an action.
  action:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with: { python-version: "3.12" }
      - run: pip install confluent-kafka
      - uses: ./
        with:
          working-directory: examples/commit-before-flush
          args: test.toml -- python fixed.py
  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal --component llvm-tools
      - run: scripts/nightly tuned-build
      - uses: actions/upload-artifact@v4
        with: { name: sim, path: target/tuned/sim, retention-days: 7 }
  sweep:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        part: [1, 2, 3, 4, 5, 6, 7, 8]
    env:
      SEEDLOG_SIM: bin/sim
      SHARD: ${{ matrix.part }}/${{ strategy.job-total }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: { name: sim, path: bin }
      - run: chmod +x bin/sim && scripts/nightly sweep
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: part-${{ matrix.part }}
          path: target/sweep/part-*.jsonl
          retention-days: 7
  merge:
    needs: sweep
    if: ${{ !cancelled() }}
    runs-on: ubuntu-latest
    env:
      SEEDLOG_SIM: bin/sim
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: { name: sim, path: bin }
      - uses: actions/download-artifact@v4
        with: { pattern: part-*, path: target/sweep, merge-multiple: true }
      - run: chmod +x bin/sim && scripts/nightly merge
