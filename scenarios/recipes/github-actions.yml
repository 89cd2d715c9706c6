# Runs thousands of seeds each night, in four jobs. Copy this file to .github/workflows/.
#
# A failure becomes an annotation, and the page of the run has a table of all failures with the commands that run them again.
name: chaos
on:
  schedule:
    - cron: "0 3 * * *"
  workflow_dispatch:
jobs:
  explore:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        shard: [0, 1, 2, 3]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cargo/registry
            target
          key: trial-${{ hashFiles('Cargo.lock') }}
      - run: cargo build --profile dist -p scenarios --bin trial
      # The number of the workflow run selects new seeds each night.
      - run: target/dist/trial explore --time 45m --shard ${{ matrix.shard }}/4 --campaign ${{ github.run_number }} --format github
      # The folder of each different failure has its report, its scenario and what the clients saw.
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failures-${{ matrix.shard }}
          path: target/trial/
