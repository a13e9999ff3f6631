# Installs the tools, and calls scripts/nightly. This workflow has never run on GitHub.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
env:
  RUSTUP_TOOLCHAIN: "1.100"
jobs:
  nightly:
    runs-on: ubuntu-latest
    # The images and the Arm machine are made of the packages of Debian 12. The container is
    # privileged so that it can allow user namespaces.
    container:
      image: rust:1.100-bookworm
      options: --privileged --volume /tmp
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v7
        with: { fetch-depth: 0 }
      - run: git config --global --add safe.directory "$PWD"
      - run: rustup toolchain install 1.100 --profile minimal
      - run: echo 0 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
      - uses: ./.github/actions/toolchains
        with:
          packages: >-
            mysql-server mysql-client mongodb docker-compose kubernetes-helm kustomize mdbook
      - run: PATH=$PATH:$MAMBA_ROOT_PREFIX/envs/tools/bin scripts/nightly all
  # Only a workflow can run an action.
  action:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: { python-version: "3.15" }
      - run: pip install confluent-kafka
      - uses: ./
        with:
          working-directory: examples/commit-before-flush
          args: test.toml -- python fixed.py
