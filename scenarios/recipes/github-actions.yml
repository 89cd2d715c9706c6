# Runs the scenario files in your folder chaos/ with new seeds each night. Copy this file to .github/workflows/.
#
# Set the variables TRIAL_REPOSITORY and TRIAL_COMMIT of your repository to the git URL and a tag of Kafka
# Trial. The first job downloads that release. It compiles a commit that has no release, which needs Rust 1.100.
name: chaos
on:
  schedule:
    - cron: "0 3 * * *"
  workflow_dispatch:
env:
  TRIAL_REPOSITORY: ${{ vars.TRIAL_REPOSITORY }}
  TRIAL_COMMIT: ${{ vars.TRIAL_COMMIT }}
  SEEDS: "2000"
jobs:
  # All shards must run the same program. Its folder also contains the Java agent.
  install:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/cache@v5
        id: cache
        with: { path: kafka-trial, key: "trial-${{ vars.TRIAL_COMMIT }}" }
      - if: steps.cache.outputs.cache-hit != 'true'
        run: |
          git clone -q --filter=blob:none --no-checkout "$TRIAL_REPOSITORY" trial-source
          git -C trial-source checkout -q "$TRIAL_COMMIT"
          trial-source/install.sh "$TRIAL_REPOSITORY" "$TRIAL_COMMIT" kafka-trial
      - uses: actions/upload-artifact@v6
        with: { name: trial, path: kafka-trial }

  explore:
    needs: install
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        shard: [0, 1, 2, 3]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with: { name: trial, path: kafka-trial }
      - run: chmod +x kafka-trial/bin/trial
      - run: kafka-trial/bin/trial explore ./chaos --runs "$SEEDS" --shard ${{ matrix.shard }}/4 --campaign "$GITHUB_RUN_NUMBER" --ci-build-id "$GITHUB_RUN_NUMBER" --out results
        # The merge gives the verdict, even if a shard is missing.
        continue-on-error: true
      - uses: actions/upload-artifact@v6
        if: always()
        with: { name: "results-${{ matrix.shard }}", path: results }

  merge:
    needs: explore
    if: always()
    runs-on: ubuntu-latest
    steps:
      - uses: actions/download-artifact@v7
        with: { name: trial, path: kafka-trial }
      - uses: actions/download-artifact@v7
        with: { pattern: results-*, path: results }
      - run: chmod +x kafka-trial/bin/trial && mkdir report
      - run: kafka-trial/bin/trial merge results --ci-build-id "$GITHUB_RUN_NUMBER" --out report --format github
      - run: kafka-trial/bin/trial merge results --ci-build-id "$GITHUB_RUN_NUMBER" --out report --format junit > report/junit.xml
        if: always()
      # JUnit, the page, and a folder for each failure.
      - uses: actions/upload-artifact@v6
        if: always()
        with: { name: report, path: report }

  # Generated scenarios. Add `--config server.properties` to test your settings.
  search:
    needs: install
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with: { name: trial, path: kafka-trial }
      - run: chmod +x kafka-trial/bin/trial
      - run: kafka-trial/bin/trial explore --swarm --runs "$SEEDS" --campaign "$GITHUB_RUN_NUMBER" --out search --format github
      - uses: actions/upload-artifact@v6
        if: always()
        with: { name: search, path: search }
