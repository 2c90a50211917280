name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Check that the tag names the version of the program
        run: grep -xF "version = \"${GITHUB_REF_NAME#v}\"" crates/app/remex-cli/Cargo.toml
      - run: |
          .github/run-in-debian '
            .ci/install-tools target/tools
            cargo xtask dist
            cargo xtask dist --target aarch64-unknown-linux-gnu
            .ci/test-packages target/packages'
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: target/packages
          if-no-files-found: error

  # Only this job may write, and it runs no code of the repository or its dependencies.
  draft:
    needs: packages
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: packages
      - run: sha256sum --check SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes 'See CHANGELOG.md.' ./*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
