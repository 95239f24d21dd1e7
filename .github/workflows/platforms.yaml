# SPDX-License-Identifier: Apache-2.0
# These jobs have never run: see docs/dev/testing.md. tools/test/hosted-platform pins the versions of the platforms.
name: Platforms

on:
  schedule:
    - cron: "17 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  platform:
    strategy:
      fail-fast: false
      matrix:
        platform: [calico, calico-ebpf, cilium, k3s]
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version-file: .go-version
          check-latest: true
          cache: false
      - run: make test-hosted
        env:
          PLATFORM: ${{ matrix.platform }}
          CONTAINER_ENGINE: docker
