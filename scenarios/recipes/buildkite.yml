# Runs thousands of seeds, in four jobs. Copy this file to .buildkite/pipeline.yml.
steps:
  # All shards must run the same program.
  - key: build
    command: cargo build --profile dist -p scenarios --bin trial
    artifact_paths: target/dist/trial

  - key: explore
    depends_on: build
    parallelism: 4
    timeout_in_minutes: 90
    commands:
      - buildkite-agent artifact download target/dist/trial . && chmod +x target/dist/trial
      # The build's number selects new seeds. Without `--swarm`, the jobs run the catalog.
      - target/dist/trial explore --swarm --time 45m --shard auto --campaign $BUILDKITE_BUILD_NUMBER --out results
    # The merge gives the verdict, also on a shard that is missing.
    soft_fail: true
    artifact_paths: results/**/*

  - key: merge
    depends_on: explore
    allow_dependency_failure: true
    commands:
      - buildkite-agent artifact download target/dist/trial . && chmod +x target/dist/trial
      - buildkite-agent artifact download 'results/*' .
      - target/dist/trial merge results
    artifact_paths: target/trial/**/*
