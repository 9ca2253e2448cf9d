# Runs every step, check and mutation test, for the nightly and release workflows.
name: checks

on: workflow_call

permissions:
  contents: read

jobs:
  all:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0} # the upgrade and performance tests build older commits
      - uses: actions/setup-go@v7
        with: {go-version-file: go.mod}
      - uses: actions/setup-python@v7
        with: {python-version: "3.12"}
      - uses: mamba-org/setup-micromamba@v3 # for other Python versions and real servers
        with: {init-shell: none}
      - name: All checks, whether or not their inputs have changed
        run: |
          sudo git config --system --add safe.directory '*'
          sudo env PATH="$PATH" .ci/run --release
