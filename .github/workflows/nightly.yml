name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  tier:
    strategy:
      fail-fast: false
      matrix:
        tier: [release-check, search]
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # Some checks build the last release.
      - uses: actions/setup-go@v6
        with:
          go-version: stable # The Makefile chooses the toolchain.
      - uses: mamba-org/setup-micromamba@v2 # The Makefile installs Helm, Terraform and Traefik with it.
        with:
          init-shell: none
      - run: sudo --preserve-env env "PATH=$PATH" make ${{ matrix.tier }}

  vulnerabilities:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: stable # The Makefile chooses the toolchain.
      - run: make vulncheck

  # A failure here affects no user. It shows what the next change of the toolchain needs.
  newest-go:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          check-latest: true
      - run: make test FORM=long GOTOOLCHAIN=local
