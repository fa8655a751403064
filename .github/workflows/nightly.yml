name: Nightly
on:
  schedule:
    - cron: "0 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  deep:
    name: deep (${{ matrix.part }})
    runs-on: ubuntu-latest
    timeout-minutes: 180
    strategy:
      fail-fast: false
      # Each step of `verify --deep` is in one part. A part's stored CPU time is at most a third of the timeout,
      # so it fits even on one slow core. tests/project/test_nightly.py checks both.
      matrix:
        include:
          - part: tests
            names: injected-bugs late-nodes tests
          - part: protocol
            names: calibration conditions locking protocol protocol-deep protocol-proofs
          - part: plain-port
            names: plain-port
          - part: plain-port-larger
            names: plain-port-larger
          - part: store
            names: state-machine store-sweeps survival
          - part: mutation
            names: mutation needs wrong-ports
          - part: interleavings
            names: interleavings interleavings-random real-cluster
          - part: original
            names: >-
              claims contracts operations original-advice proofs properties quorum
              recorded-original votes
          - part: upstream
            names: >-
              advice c-example callers check-proofs collect-interleavings collect-random findings recorded-current
              recorded-real sync-advice sync-orders sync-random
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: sudo apt-get update && sudo apt-get install --yes libjson-c-dev
      - run: make verify-deep ARGS="${{ matrix.names }} --html verify.html"
      - if: always()
        uses: actions/upload-artifact@v7
        with:
          name: verify-${{ matrix.part }}
          path: |
            verify.html
            build/evidence
  long-tests:
    runs-on: ubuntu-latest
    container: python:3.14-bookworm
    timeout-minutes: 90
    env:
      REQUIRE_TOOLS: "1"
    steps:
      - uses: actions/checkout@v7
      - run: apt-get update
      - run: apt-get install --yes --no-install-recommends perl clang gcc libc6-dev pkg-config libjson-c-dev chromium etcd-server bmake
      - run: make test-slow ARGS='-m long'
  newest:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.x"
          check-latest: true
      - run: make lock ARGS=--upgrade
      - run: make environment
      # Go beyond the upper bounds of pyproject.toml. If this job passes, they can be raised.
      - run: .venv/bin/python -m pip install --upgrade crosshair-tool hypothesis icontract pycparser
      - run: make verify-all
      - if: ${{ !cancelled() }}
        run: make test ARGS='-m ""'
  oldest:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      # The lower bounds of pyproject.toml.
      - run: python -m pip install uv
      - run: uv venv build/oldest
      - run: uv pip install --python build/oldest --resolution lowest-direct --editable ".[provers]"
      - run: build/oldest/bin/hammer2-cluster verify
  first-run:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: make verify # with only the packages that it installs itself
  fuzz:
    runs-on: ubuntu-latest
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      # Restore and save are separate steps because actions/cache saves nothing after a failure.
      - uses: actions/cache/restore@v5
        with:
          path: .hypothesis
          key: fuzz-${{ github.run_id }}
          restore-keys: fuzz-
      - run: make fuzz-all MINUTES=40
      - if: ${{ !cancelled() }} # a failure of the machines must not keep the tests from running
        run: make fuzz-all MINUTES=180 ARGS=tests # undecided unless a whole round fits
      - if: always()
        uses: actions/cache/save@v5
        with:
          path: .hypothesis
          key: fuzz-${{ github.run_id }}-${{ github.run_attempt }}
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failures
          path: .hypothesis
          include-hidden-files: true
