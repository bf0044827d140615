# Lint, types and the README's tests on the three systems. .ci/run does much more, but only on Debian.
name: Tests

on: [push, pull_request]

permissions:
  contents: read

jobs:
  tests:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
        python: ["3.12"]
        include:
          - { os: ubuntu-latest, python: "3.x" } # the newest release
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: ${{ matrix.python }}
      - run: python -m pip install -q -e '.[dev]'
      - run: ruff check . && ruff format --check .
      - run: mypy
      # With CI set, the tests would fail instead of skipping what needs Wireshark, root or a real node.
      - run: env -u CI python -m pytest -n auto --dist worksteal
