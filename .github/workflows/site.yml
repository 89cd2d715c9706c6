# Publishes the manual, the lessons and the playground. In the repository's settings, choose GitHub Actions as the source of Pages.
name: site
on:
  push:
    branches: [main]
  workflow_dispatch:
permissions:
  contents: read
concurrency:
  group: site
jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: mamba-org/setup-micromamba@v3
        with: { init-shell: none }
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run tools playground site
      # rust-cache would save these folders without their files, and the next build would take them for complete.
      - run: rm -r target/playground/patched
      - uses: actions/upload-pages-artifact@v5
        with: { path: target/site/book, include-hidden-files: true }
  publish:
    needs: build
    runs-on: ubuntu-24.04
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - id: deployment
        uses: actions/deploy-pages@v5
