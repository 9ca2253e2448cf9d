# Runs .ci/run and the shards of .ci/run --full, for the nightly and release workflows.
name: checks

on: workflow_call

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      arguments: ${{ steps.list.outputs.arguments }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        run: echo "arguments=$(.ci/run --full --list | jq -Rnc '["", "--full " + inputs]')" >>"$GITHUB_OUTPUT"

  run:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        arguments: ${{ fromJSON(needs.list.outputs.arguments) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0} # the upgrade and performance tests build older commits
      - uses: actions/setup-go@v7
        with: {go-version-file: go.mod}
      - uses: actions/setup-node@v6
        with: {node-version: 26}
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - uses: mamba-org/setup-micromamba@v3 # for other Python versions and real servers
        with: {init-shell: none}
      - run: |
          sudo git config --system --add safe.directory '*'
          status=0
          sudo env PATH="$PATH" COFLUX_BROWSER=google-chrome .ci/run ${{ matrix.arguments }} || status=$?
          # These runners lack cgroup v1 and User-mode Linux, which some shards need.
          [[ $status = 77 && $ARGUMENTS = --full* ]] || exit "$status"
          message="Skipped, wholly or in part: this runner cannot run .ci/run $ARGUMENTS"
          echo "::warning::$message"
          echo "$message" >>"$GITHUB_STEP_SUMMARY"
        env:
          ARGUMENTS: ${{ matrix.arguments }}
