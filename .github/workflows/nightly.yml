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
  slow-tests:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal
      - run: scripts/install-test-tools
      # For the tests of `--isolate`.
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      # The ignored tests under `released` are started by other tests. Spring and the stores have their own jobs.
      - shell: bash
        run: |
          cargo test --workspace --exclude seedlog-stores --tests -- --ignored --skip released:: --skip spring::tests:: 2>&1 | tee test.log
          ! grep 'skipped: ' test.log
      - name: the server's tests with stock clients, against sim serve
        if: ${{ !cancelled() }}
        run: >
          SEEDLOG_TEST_SIM=$PWD/target/debug/sim cargo test --workspace --test loopback --
          peers:: groups:: transactions:: streams:: connect:: web_consoles:: tools:: load:: limits:: mirror::
          stock_clients::kcat stock_clients::confluent
      - uses: actions/setup-go@v5
        if: ${{ !cancelled() }}
        with: { go-version-file: testing/go/clients/go.mod, cache: false }
      # The tests above have built target/debug/sim.
      - if: ${{ !cancelled() }}
        run: scripts/test-libraries --all
      - if: ${{ !cancelled() }}
        run: scripts/test-examples --lint && scripts/test-examples
      - if: ${{ !cancelled() }}
        run: scripts/test-examples --lint spring-{avro,postgres} && scripts/test-examples spring-{avro,postgres}
  replays:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal
      - uses: actions/setup-go@v5
        with: { go-version-file: examples/go.mod, cache: false }
      - run: scripts/install-test-tools && cargo build --bin sim
      - run: scripts/test-examples --replay
      - if: ${{ !cancelled() }}
        run: scripts/test-examples --replay spring-avro
  stores:
    runs-on: ubuntu-latest
    timeout-minutes: 150
    defaults:
      run:
        # A login shell activates the environment with the servers.
        shell: bash -el {0}
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal
        shell: bash
      - uses: actions/setup-go@v5
        with: { go-version-file: examples/drivers/go.mod, cache: false }
      - uses: mamba-org/setup-micromamba@v2
        with:
          environment-name: stores
          create-args: -c conda-forge mysql-server mysql-client mongodb
      - run: scripts/install-test-tools && cargo build --bin sim
      - run: examples/drivers/prepare && examples/drivers/lint
      - run: cargo test -p seedlog-stores -- --ignored
      - if: ${{ !cancelled() }}
        run: |
          for _ in 1 2 3; do scripts/test-examples deadlock-mysql bulk-mongodb ledger-redis; done
      - if: ${{ !cancelled() }}
        run: scripts/test-examples each-store debezium
  clocks:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        command:
          - scripts/test-examples --clock both
          - scripts/test-examples --clock both spring-avro
          - scripts/test-examples --repeat
          - scripts/test-examples --repeat spring-avro
          - scripts/compare-clocks
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal
      - uses: actions/setup-go@v5
        with: { go-version-file: examples/libraries/go/go.mod, cache: false }
      - uses: actions/setup-node@v4
        with: { node-version: 24 }
      - run: scripts/install-test-tools && cargo build --bin sim
      - run: ${{ matrix.command }}
  apache-kafka:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        command:
          - scripts/test-examples --kafka localhost:9092
          - scripts/test-examples --kafka localhost:9092 spring-avro
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal
      - uses: actions/setup-go@v5
        with: { go-version-file: examples/go.mod, cache: false }
      - run: scripts/install-test-tools && cargo build --bin sim
      - run: scripts/with-kafka ${{ matrix.command }}
  library-programs:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal
      - uses: actions/setup-go@v5
        with: { go-version-file: examples/libraries/go/go.mod, cache: false }
      - uses: actions/setup-node@v4
        with: { node-version: 24 }
      - run: scripts/install-test-tools
      - run: |
          for language in go java node python; do
            examples/libraries/$language/prepare
            examples/libraries/$language/lint
          done
  spring-config:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal
      - run: scripts/test-spring-config 2000 "$((GITHUB_RUN_NUMBER * 2000))"
  mutation:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal
      - run: cargo mutation check
      - run: cargo mutation harmless
  book:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal
      - run: cargo install mdbook --version 0.5.2 --locked
      - run: scripts/build-book
      - uses: actions/upload-artifact@v4
        with: { name: book, path: target/book, retention-days: 7 }
  action:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with: { go-version: stable, cache: false }
      - run: go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
      - uses: actions/setup-python@v5
        with: { python-version: "3.12" }
      - run: pip install confluent-kafka
      - uses: ./
        with:
          working-directory: examples/commit-before-flush
          args: test.toml -- python fixed.py
  crates:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal
      - run: cargo package --workspace
  api:
    runs-on: ubuntu-latest
    permissions: { actions: read, contents: read }
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with: { fetch-depth: 0 }
      - run: rustup toolchain install 1.95 --profile minimal
      # Every commit on main is released, so also compare with the last one that passed this workflow.
      - env:
          GH_TOKEN: ${{ github.token }}
        run: |
          passed=$(gh run list --workflow nightly.yml --branch main --status success --limit 1 --json headSha --jq '.[].headSha')
          scripts/check-api eafe6c64 "${passed:-f70f7763}"
  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal
      - run: rustup component add llvm-tools && scripts/build-pgo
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
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with: { name: sim, path: bin }
      # The run number gives new seeds even when there was no commit.
      # The merge job checks the share of undecided runs over all seeds.
      - run: |
          chmod +x bin/sim
          bin/sim sweep scenarios/*.toml --zoo scenarios/zoo --set conformance=true \
            --fresh "$GITHUB_SHA $GITHUB_RUN_NUMBER" --seeds 0..1000 --undecided 100 \
            --shard ${{ matrix.part }}/${{ strategy.job-total }} --json > part-${{ matrix.part }}.jsonl
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: part-${{ matrix.part }}
          path: part-*.jsonl
          retention-days: 7
  merge:
    needs: sweep
    if: ${{ !cancelled() }}
    runs-on: ubuntu-latest
    steps:
      - uses: actions/download-artifact@v4
        with: { merge-multiple: true }
      - run: chmod +x sim && ./sim merge part-*.jsonl --undecided 5
