# The steps are defined in .ci/run. This file only spreads them over machines.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: linters, steps: lint vulncheck fuzz }
          - { name: tests, steps: roots packages test full }
          - { name: patching, steps: roots packages patching }
          - { name: race detector, steps: packages race }
          - { name: simulation, steps: simulation soak }
          - { name: dashboard, steps: dashboard }
          - { name: manual, steps: roots manual }
          - { name: platforms, steps: roots cross platforms }
    container:
      image: golang:1.26-bookworm
      # Tests create network namespaces, mount file systems and boot systemd.
      options: --privileged --init
      # overlayfs cannot keep its changes on the container's own overlayfs.
      volumes: [/tmp, /var/tmp, /var/cache/redflag-tests]
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # released versions are built from their commits
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      # Debian 12 has no Docker Compose 2, so .ci/install takes it from conda-forge.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/go-build
            /go/pkg/mod
          key: go-${{ matrix.name }}-${{ hashFiles('go.sum', 'Makefile') }}
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      # The machines of the manual's test have their own PATH.
      - run: cp -R "$(dirname "$(command -v node)")"/../{bin,lib} /usr/local/
        shell: bash
      - run: .ci/run install build ${{ matrix.steps }}

  newcomer:
    name: make test without root
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
      - run: make test
