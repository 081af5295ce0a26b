# Publishes a release. docs/internals/releasing.md explains it, and `cargo xtask publish --help` lists its steps.
# A manual start is a rehearsal: it runs every job, but publishes nothing.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
  workflow_dispatch:

permissions:
  contents: read

env:
  REGISTRY: ghcr.io/${{ github.repository_owner }}
  DRY_RUN: ${{ github.event_name != 'push' && '--dry-run' || '' }}

jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    # All jobs run on Debian 12, the oldest system that the deb supports.
    container: rust:1-bookworm
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: ./.github/actions/set-up
      - run: cargo xtask publish check "$GITHUB_REF_NAME" ${{ env.DRY_RUN }}
        env:
          GH_TOKEN: ${{ github.token }}
          HAS_CARGO_REGISTRY_TOKEN: ${{ secrets.CARGO_REGISTRY_TOKEN != '' }}

  test-sources:
    needs: check
    runs-on: ubuntu-latest
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        # The job test-packages runs the stage `packages`. The stage `pairs` judges nothing.
        # The first entry has all stages that no other names. The split spares a runner's time and disk.
        stages:
          - --all --except upgrade,campaigns,applications,clickhouse,operator,fuzzing,mutations,packages,pairs
          - upgrade
          - campaigns
          - applications clickhouse
          - operator fuzzing mutations
    container:
      image: rust:1-bookworm
      # The tests create namespaces, containers, cgroups and loop devices, and mount XFS.
      options: --privileged --init --cgroupns=host -v /dev:/dev -v /lib/modules:/lib/modules:ro
      # The action set-up deletes the SDK in this directory, to free disk space.
      volumes: ["/usr/local/lib/android:/runner/android"]
    steps:
      - uses: actions/checkout@v7
        with:
          # The tests build the earlier releases from the history.
          fetch-depth: 0
      - uses: ./.github/actions/set-up
      - run: cargo xtask test ${{ matrix.stages }}
      - run: df -h .
        if: always()
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: test-logs-${{ strategy.job-index }}-${{ github.run_attempt }}
          path: target/test-logs

  build:
    needs: check
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      image: rust:1-bookworm
      options: --privileged --init
      volumes: ["/usr/local/lib/android:/runner/android"]
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/set-up
      - run: cargo xtask publish build "$REGISTRY"
      - run: df -h .
        if: always()
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: target/packages
          if-no-files-found: error
          compression-level: 0
          overwrite: true

  test-packages:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      image: rust:1-bookworm
      options: --privileged --init --cgroupns=host -v /dev:/dev -v /lib/modules:/lib/modules:ro
      volumes: ["/usr/local/lib/android:/runner/android"]
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: ./.github/actions/set-up
      - uses: actions/download-artifact@v8
        with:
          name: packages
          path: target/packages
      - run: cargo xtask publish test
      - run: df -h .
        if: always()
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: test-logs-packages-${{ github.run_attempt }}
          path: target/test-logs

  publish:
    needs: [test-sources, test-packages]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container: rust:1-bookworm
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/set-up
      - uses: actions/download-artifact@v8
        with:
          name: packages
          path: target/packages
      - run: cargo xtask publish images "$REGISTRY" ${{ env.DRY_RUN }}
        env:
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
          GH_TOKEN: ${{ github.token }}
      - run: cargo xtask publish files ${{ env.DRY_RUN }}
        env:
          GH_TOKEN: ${{ github.token }}

  # A published crate cannot be replaced, so the crates come last.
  crates:
    needs: publish
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container: rust:1-bookworm
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/set-up
      - run: cargo xtask publish crates ${{ env.DRY_RUN }}
        env:
          CARGO_REGISTRY_TOKEN: ${{ github.event_name == 'push' && secrets.CARGO_REGISTRY_TOKEN || '' }}
