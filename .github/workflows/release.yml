# Turns a tag such as v1.0.0 into a GitHub release with the wheel, the sdist and chitchat.lua.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  tests:
    uses: ./.github/workflows/tests.yml

  release:
    needs: tests
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - run: .ci/run package
      - name: Check that the tag is the package's version
        run: ls "dist/scapy_chitchat-${GITHUB_REF_NAME#v}.tar.gz"
      - name: Take the release notes from the changelog's first entry
        run: awk '/^## /{entry++; next} entry == 1' CHANGELOG.md > notes.md
      - run: gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --notes-file notes.md
        env:
          GH_TOKEN: ${{ github.token }}
