# Copy this file to .github/workflows/. README.md describes the tokens and the runner.
name: coflux

on:
  pull_request:
    types: [opened, reopened, synchronize, closed]
  push:
    branches: [main]

permissions:
  contents: read

# The clean-up of a pull request waits for its last preview.
concurrency: coflux-${{ github.event.pull_request.number || 'main' }}

defaults:
  run:
    shell: bash

env:
  COFLUX_HOST: ${{ vars.COFLUX_HOST }}

jobs:
  plan:
    if: github.event.pull_request.state == 'open' && !github.event.pull_request.head.repo.fork
    runs-on: self-hosted
    permissions:
      contents: read
      pull-requests: write
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - run: uv sync --no-dev
      - name: Compare with production
        run: coflux -w default deploy --dry-run 2>&1 | tee "$RUNNER_TEMP/plan.md"
        env:
          COFLUX_TOKEN: ${{ secrets.COFLUX_PLAN_TOKEN }}
      - name: Show the plan to reviewers
        if: ${{ !cancelled() }}
        run: gh pr comment "$NUMBER" --edit-last --create-if-none --body-file "$RUNNER_TEMP/plan.md"
        env:
          GH_TOKEN: ${{ github.token }}
          NUMBER: ${{ github.event.pull_request.number }}

  preview:
    if: github.event.pull_request.state == 'open' && !github.event.pull_request.head.repo.fork
    runs-on: self-hosted
    env:
      COFLUX_TOKEN: ${{ secrets.COFLUX_PREVIEW_TOKEN }}
      COFLUX_WORKSPACE: pr/${{ github.event.pull_request.number }}
    steps:
      - uses: actions/checkout@v7
      # Each push is tried as a new merge commit, which does not descend from the previous one.
      - run: coflux deploy --base staging --allow-older
      - name: Try the branch
        run: coflux submit --result reports/daily 2027-01-04

  clean-up:
    if: github.event.pull_request.state == 'closed' && !github.event.pull_request.head.repo.fork
    runs-on: self-hosted
    env:
      COFLUX_TOKEN: ${{ secrets.COFLUX_PREVIEW_TOKEN }}
      COFLUX_WORKSPACE: pr/${{ github.event.pull_request.number }}
    steps:
      - name: Remove the preview, if there is one
        run: |
          workspaces=$(coflux workspaces)
          if grep -qwF "$COFLUX_WORKSPACE" <<<"$workspaces"; then coflux workspaces archive; fi

  deploy:
    if: github.event_name == 'push'
    runs-on: self-hosted
    environment: production
    env:
      COFLUX_TOKEN: ${{ secrets.COFLUX_DEPLOY_TOKEN }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - run: coflux -w staging deploy
      - name: Try staging, whose cached results the previews reuse
        run: coflux -w staging submit --result reports/daily 2027-01-04
      - run: coflux -w default deploy
