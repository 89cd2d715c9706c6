# Runs the scenario files in your folder chaos/ with new seeds in each build. Copy this file to .buildkite/pipeline.yml.
#
# Set the variables TRIAL_REPOSITORY and TRIAL_COMMIT of your pipeline to the git URL and a tag of Kafka
# Trial. The first job downloads that release. It compiles a commit that has no release, which needs Rust 1.100.
env:
  SEEDS: "2000"
steps:
  # All shards must run the same program. Its folder also contains the Java agent.
  - key: install
    commands:
      - git clone -q --filter=blob:none --no-checkout "$TRIAL_REPOSITORY" trial-source
      - git -C trial-source checkout -q "$TRIAL_COMMIT"
      - trial-source/install.sh "$TRIAL_REPOSITORY" "$TRIAL_COMMIT" kafka-trial
    artifact_paths: kafka-trial/**/*

  - key: explore
    depends_on: install
    parallelism: 4
    timeout_in_minutes: 90
    commands:
      - buildkite-agent artifact download 'kafka-trial/*' . && chmod +x kafka-trial/bin/trial
      - kafka-trial/bin/trial explore ./chaos --runs "$SEEDS" --shard auto --campaign "$BUILDKITE_BUILD_NUMBER" --ci-build-id "$BUILDKITE_BUILD_NUMBER" --out results
    # The merge gives the verdict, even if a shard is missing.
    soft_fail: true
    artifact_paths: results/**/*

  - key: merge
    depends_on: explore
    allow_dependency_failure: true
    commands:
      - buildkite-agent artifact download 'kafka-trial/*' . && chmod +x kafka-trial/bin/trial
      - buildkite-agent artifact download 'results/*' . && mkdir report
      - kafka-trial/bin/trial merge results --ci-build-id "$BUILDKITE_BUILD_NUMBER" --out report --format junit > report/junit.xml
    artifact_paths: report/**/*

  # Generated scenarios. Add `--config server.properties` to test your settings.
  - key: search
    depends_on: install
    timeout_in_minutes: 90
    commands:
      - buildkite-agent artifact download 'kafka-trial/*' . && chmod +x kafka-trial/bin/trial
      - kafka-trial/bin/trial explore --swarm --runs "$SEEDS" --campaign "$BUILDKITE_BUILD_NUMBER" --out search
    artifact_paths: search/**/*
