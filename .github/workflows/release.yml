# Publishes the release of a tag in this repository. Started by hand on a branch, it only builds the files as artifacts.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  # A wrong tag fails here, and not after hours of building.
  tag:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: .ci/release.sh notes "$GITHUB_REF_NAME"
        if: github.ref_type == 'tag'

  tests:
    needs: tag
    uses: ./.github/workflows/ci.yml

  programs:
    needs: tests
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - name: Install the tools for profile-guided optimization
        run: rustup component add llvm-tools
      - name: Build the archives and wheels for x86-64 and arm64, and compare their runs
        run: .ci/arm64.sh
      - name: Build the container image with Java
        run: .ci/image.sh
      - uses: actions/upload-artifact@v6
        with:
          name: programs
          if-no-files-found: error
          path: |
            target/dist/*.tar.gz
            target/dist/*.whl
            target/dist/*-image.tar

  publish:
    needs: programs
    if: github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: actions/download-artifact@v7
        with: { name: programs, path: dist }
      - run: .ci/release.sh publish "$GITHUB_REF_NAME" dist
        env:
          GH_TOKEN: ${{ github.token }}

  site:
    needs: tests
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: mamba-org/setup-micromamba@v3
        with: { init-shell: none }
      - run: .ci/run tools site
      - uses: actions/upload-artifact@v6
        with: { name: site, path: target/site/book, include-hidden-files: true, if-no-files-found: error }
