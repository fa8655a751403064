# Together, these jobs run the checks of .ci/run. The job rust adds those that need cargo.
name: CI
on: [push, pull_request]
permissions:
  contents: read
jobs:
  lint:
    runs-on: ubuntu-latest
    container: python:${{ matrix.python }}-bookworm
    timeout-minutes: 15
    strategy:
      fail-fast: false
      matrix:
        python: ["3.14", "3.15"]
    steps:
      - uses: actions/checkout@v7
      - run: make lint
  tests:
    runs-on: ubuntu-latest
    container: python:${{ matrix.python }}-bookworm
    timeout-minutes: 90 # twice the 45 minutes that all of .ci/run may take on two cores
    strategy:
      fail-fast: false
      matrix:
        python: ["3.14", "3.15"]
    env:
      REQUIRE_TOOLS: "1" # a test that lacks its tool fails, instead of being skipped
    steps:
      - uses: actions/checkout@v7
      - run: apt-get update
      - run: apt-get install --yes --no-install-recommends perl clang gcc libc6-dev pkg-config libjson-c-dev chromium etcd-server bmake
      - run: make test ARGS='-m "not long"'
  rust:
    runs-on: ubuntu-latest # it has cargo, whereas that of bookworm is too old for the example
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: cargo --version # without cargo, these tests would be skipped
      - run: make test ARGS='-m "" -k rust tests/oracle/conform/test_porting.py'
  verify:
    runs-on: ubuntu-latest
    container: python:${{ matrix.python }}-bookworm
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        python: ["3.14", "3.15"]
    steps:
      - uses: actions/checkout@v7
      - run: make verify-all
      - run: make fuzz-all ARGS='--rounds=2 --seed=20150330 --kept=/dev/null'
