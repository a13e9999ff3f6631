name: ci
on: [push, pull_request]
env:
  RUSTUP_TOOLCHAIN: "1.100"
jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/toolchains
      - run: rustup toolchain install 1.100 --profile minimal --component clippy,rustfmt
      # Some tests mount small file systems, which needs root.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" bash .ci/run
