# Runs thousands of seeds, in four jobs. Include this file in .gitlab-ci.yml.
#
# The results appear in the merge request: a test case is a guarantee in a scenario.
build-trial:
  image: rust:1
  # All shards must run the same program.
  script: cargo build --profile dist -p scenarios --bin trial
  artifacts:
    paths: [target/dist/trial]

explore:
  image: rust:1
  needs: [build-trial]
  parallel: 4
  timeout: 90m
  # The pipeline's number selects new seeds. Without `--swarm`, the jobs run the catalog.
  script: target/dist/trial explore --swarm --time 45m --shard auto --campaign $CI_PIPELINE_IID --out results
  # The merge gives the verdict, also on a shard that is missing.
  allow_failure: true
  artifacts:
    when: always
    paths: [results/]

merge:
  image: rust:1
  needs: [build-trial, explore]
  script: target/dist/trial merge results --format junit > junit.xml
  artifacts:
    when: always
    reports:
      junit: junit.xml
    paths: [target/trial/]
