# Runs the linters and the README's commands for each pull request and each push to main.
name: test

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        steps: [lint api clients, readme]
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0} # the api step compares with older commits
      - uses: actions/setup-go@v7
        with: {go-version-file: go.mod}
      - uses: actions/setup-python@v7
        with: {python-version: "3.12"}
      - run: .ci/run ${{ matrix.steps }}
