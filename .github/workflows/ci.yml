# The project's own checks. actionlint accepts this file, but it has not run on GitHub.
name: CI
on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  # macOS gets only this job and the next one, because many tests of the harness need Linux.
  python:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-15]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: .ci/test-python python
      - name: Start as a student does, with the exact versions of requirements.txt
        run: ./lab test viewservice --world sim --seed 1

  first-day-on-macos:
    runs-on: macos-15
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - uses: actions/setup-go@v7
        with:
          go-version: "1.26"
          cache: false
      - run: /bin/bash .ci/first-day

  # The tests of the sandbox need root and namespaces, and the runner's user has neither. Also, .ci/run installs
  # packages by their names in Debian.
  full:
    strategy:
      fail-fast: false
      matrix:
        part: [scripts, newest, macos, harness, grading, docs, graded, solutions, go]
    runs-on: ubuntu-24.04
    container:
      image: python:3.15-bookworm
      options: --privileged --init
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Own the checkout, or git refuses to read it
        run: chown -R root .
      - run: .ci/run ${{ matrix.part }}
      - name: Keep the result and the time of each test
        if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v7
        with:
          name: tests-${{ matrix.part }}
          path: build/tests.xml
          if-no-files-found: ignore
