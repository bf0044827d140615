# Finds out whether a new release of Scapy, chitchat or another dependency has broken us, before a user does.
name: Newest dependencies

on:
  schedule:
    - cron: "17 5 * * 1" # Mondays
  workflow_dispatch:

permissions:
  contents: read

jobs:
  weekly:
    name: ${{ matrix.stage }}
    strategy:
      fail-fast: false
      matrix:
        stage: [newest, plugin]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: python:3.15-bookworm
      # The tests make network namespaces, and --init reaps the nodes that they kill.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
      - uses: dtolnay/rust-toolchain@stable
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${{ matrix.stage }}
