# Pushing a tag such as v0.3.0 creates a release: all packages are built once, tested on each
# platform, and published. A manual run builds and tests them but publishes nothing. See
# CONTRIBUTING.md for the steps.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  test:
    uses: ./.github/workflows/checks.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with: {go-version-file: go.mod}
      - name: The tag, the version and the changelog agree
        if: github.ref_type == 'tag'
        run: go run ./cmd/internal/dev/release --notes "$GITHUB_REF_NAME"
      - run: go run ./cmd/internal/dev/release --all
      - uses: actions/upload-artifact@v7
        with: {name: dist, path: dist, if-no-files-found: error}

  linux:
    needs: build
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {name: dist, path: dist}
      - name: The wheel, the install script and the container file
        run: |
          sudo .ci/dependencies packages
          sudo .ci/packages dist || [ $? = 77 ] # parts that this runner cannot run
      - name: The .deb
        run: |
          sudo dpkg -i dist/*_"$(dpkg --print-architecture)".deb
          coflux dev --nodes 3 --path examples --run sales report 4
      - name: The .rpm
        run: |
          docker run --rm -v "$PWD:/source:ro" -e ARCH="$(dpkg --print-architecture)" fedora sh -ec '
            dnf install -y /source/dist/*_$ARCH.rpm python3
            coflux dev --path /source/examples --run sales report 4'
      - name: Three containers
        run: |
          mkdir -p compose/code
          tar -xzf dist/coflux-*-linux-"$(dpkg --print-architecture)".tar.gz -C compose --strip-components 1
          cp examples/sales.py compose/code/flow.py
          cd compose
          docker build -f Containerfile -t coflux-node .
          docker run --rm coflux-node init --env >.env
          docker compose up --detach --build
          COFLUX_TOKEN=$(sed -n 's/^COFLUX_TOKEN=//p' .env)
          export COFLUX_TOKEN COFLUX_HOST=https://localhost:7777
          for _ in $(seq 60); do ./coflux submit flow/report 4 --result && exit; sleep 2; done
          docker compose logs
          exit 1

  client:
    needs: build
    strategy:
      matrix:
        runner: [macos-15, macos-15-intel, windows-2025]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with: {python-version: "3.15"}
      - uses: actions/download-artifact@v8
        with: {name: dist, path: dist}
      - name: The wheel
        run: |
          pip install --no-index --find-links dist coflux-node
          coflux version
          cd examples
          python -c 'from example1.repo import my_workflow; my_workflow("Joe")' | grep 'Hello, Joe!'
      - name: The install script
        if: runner.os == 'macOS'
        run: |
          sh dist/install.sh --to "$RUNNER_TEMP/bin"
          "$RUNNER_TEMP/bin/coflux-node" --version
      - name: The README's first command and the pytest fixture, from the wheel
        if: runner.os == 'macOS'
        run: |
          coflux dev --nodes 3 --path examples --run sales report 4
          pip install opentelemetry-sdk pytest uv
          cd examples/order-payments
          python -m pytest
      - uses: actions/setup-go@v7
        if: runner.os == 'macOS'
        with: {go-version-file: go.mod}
      - name: The tutorial and the other tests of the portable backend
        if: runner.os == 'macOS'
        run: |
          export COFLUX_TEST_PROGRAMS=$RUNNER_TEMP/programs
          mkdir "$COFLUX_TEST_PROGRAMS"
          cp "$(command -v coflux)" "$(command -v coflux-node)" "$COFLUX_TEST_PROGRAMS" # those of the wheel
          go test -tags e2e -v -timeout 30m ./cmd/internal/dev/e2e/portable
      - name: An installation from source
        if: runner.os == 'macOS'
        run: |
          python -m venv "$RUNNER_TEMP/env"
          "$RUNNER_TEMP/env/bin/pip" install .
          "$RUNNER_TEMP/env/bin/coflux-node" --version

  github:
    if: github.event_name == 'push'
    needs: [test, linux, client]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with: {go-version-file: go.mod}
      - uses: actions/download-artifact@v8
        with: {name: dist, path: dist}
      - name: Publish the files and the notes
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          go run ./cmd/internal/dev/release --notes "$GITHUB_REF_NAME" >"$RUNNER_TEMP/notes.md"
          # install.sh installs the latest release, which must not be a candidate such as v0.3.0-rc.1.
          prerelease=false
          [[ $GITHUB_REF_NAME != *-* ]] || prerelease=true
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --prerelease="$prerelease" --notes-file "$RUNNER_TEMP/notes.md"

  image:
    needs: github
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      packages: write
    steps:
      - uses: actions/download-artifact@v8
        with: {name: dist, path: dist}
      - uses: docker/setup-qemu-action@v4
      - name: Build an image for each architecture, and publish them under the version
        env:
          TOKEN: ${{ github.token }}
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/coflux-node:${GITHUB_REF_NAME#v}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          for arch in amd64 arm64; do
            mkdir "$arch"
            tar -xzf dist/coflux-*-linux-"$arch".tar.gz -C "$arch" --strip-components 1
            docker build --platform "linux/$arch" --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
              -f "$arch/Containerfile" -t "$image-$arch" "$arch"
            docker push "$image-$arch"
          done
          docker buildx imagetools create -t "$image" "$image-amd64" "$image-arm64"

  pypi:
    if: vars.PUBLISH_TO_PYPI == 'true'
    needs: github
    runs-on: ubuntu-24.04
    environment: pypi
    permissions:
      id-token: write # PyPI trusts this workflow, so there is no token to keep
    steps:
      - uses: actions/download-artifact@v8
        with: {name: dist, path: dist}
      - run: mkdir wheels && mv dist/*.whl wheels
      - uses: pypa/gh-action-pypi-publish@release/v1
        with: {packages-dir: wheels, skip-existing: true} # a rerun uploads only the missing wheels
