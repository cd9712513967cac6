# The steps are defined in .ci/run. This file runs those that every change must pass, and all of them each night.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: 17 2 * * *
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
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
          key: go-${{ hashFiles('go.sum', 'Makefile') }}
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      # The machines of the manual's test have their own PATH.
      - run: cp -R "$(dirname "$(command -v node)")"/../{bin,lib} /usr/local/
        shell: bash
      - run: .ci/run ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && 'all' || '' }}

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
