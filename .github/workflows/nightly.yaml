name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # GitHub ends a job after six hours, so each step of dev/xtask/src/nightly.rs has its own job.
  step:
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        # The steps kubelet and kubelet-undo need cgroups of version 1, which these runners do not have.
        step:
          - deny
          - builds
          - simulator
          - crash
          - overwrites
          - etcd-faults
          - robustness
          - acceptance
          - frames
          - fuzz
          - manifests
          - upgrade
          - without-s3
          - arm
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
          fetch-depth: 0 # Tests build earlier releases.
      - run: .github/run-in-debian '.ci/install-tools target/tools; cargo xtask nightly ${{ matrix.step }}'
      - if: failure() && matrix.step == 'fuzz'
        uses: actions/upload-artifact@v7
        with:
          name: fuzz-failures
          path: target/fuzz/failures
