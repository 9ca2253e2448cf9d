# Runs .ci/run for each pull request and each push to main.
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
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0} # some steps build older commits
      - uses: actions/setup-go@v7
        with: {go-version-file: go.mod}
      - uses: actions/setup-node@v6
        with: {node-version: 26}
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - run: |
          sudo git config --system --add safe.directory '*'
          sudo env PATH="$PATH" COFLUX_BROWSER=google-chrome .ci/run
