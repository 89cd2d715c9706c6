# Runs thousands of seeds, in four jobs. Copy this file to .buildkite/pipeline.yml.
steps:
  # All shards must run the same program.
  - key: build
    command: cargo build --release -p scenarios --bin trial
    artifact_paths: target/release/trial

  - key: explore
    depends_on: build
    parallelism: 4
    timeout_in_minutes: 90
    commands:
      - buildkite-agent artifact download target/release/trial . && chmod +x target/release/trial
      # The build's number selects new seeds. Without `--swarm`, the jobs run the catalog.
      - target/release/trial explore --swarm --time 45m --shard auto --campaign $BUILDKITE_BUILD_NUMBER --out results
    # The merge gives the verdict, also on a shard that is missing.
    soft_fail: true
    artifact_paths: results/**/*

  - key: merge
    depends_on: explore
    allow_dependency_failure: true
    commands:
      - buildkite-agent artifact download target/release/trial . && chmod +x target/release/trial
      - buildkite-agent artifact download 'results/*' .
      - target/release/trial merge results
    artifact_paths: target/trial/**/*
