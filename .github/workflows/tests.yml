# The checks for each pull request, and for main. On Linux they are the stages of .ci/run, which you can also run yourself.
name: Tests

on:
  push:
    branches: [main] # other branches are checked through their pull requests
  pull_request:
  workflow_call: # release.yml runs these checks on a tag

concurrency:
  group: tests-${{ github.ref }}
  cancel-in-progress: true

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  linux:
    name: ${{ matrix.stage }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { stage: core }
          - { stage: lint }
          - { stage: package }
          - { stage: quick, needs_rust: true }
          - { stage: long, needs_rust: true }
    # Newer Ubuntu releases may confine tshark with AppArmor, which also applies inside privileged containers.
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: python:3.15-bookworm
      # The tests make network namespaces, and --init reaps the nodes that they kill.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
      - if: matrix.needs_rust
        uses: dtolnay/rust-toolchain@stable
      - if: matrix.needs_rust
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends npm
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${{ matrix.stage }}

  other-systems:
    name: ${{ matrix.os }}, Python ${{ matrix.python }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: macos-latest, python: "3.15" }
          - { os: windows-latest, python: "3.15" }
          - { os: ubuntu-24.04, python: "3.x" } # the newest Python, and a user who isn't root
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python }}
      - run: python -m pip install -q -e '.[test]'
      # With CI set, the tests would fail instead of skipping what needs Wireshark, root or a real node.
      - run: env -u CI python -m pytest -n auto
