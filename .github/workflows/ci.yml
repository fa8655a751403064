# Together, these jobs run the checks of .ci/run.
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
