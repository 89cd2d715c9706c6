# Runs the scenario files in your folder chaos/ with new seeds in each pipeline. Include this file in .gitlab-ci.yml.
#
# Set the variables TRIAL_REPOSITORY and TRIAL_COMMIT of your project to the git URL and a tag of Kafka
# Trial. The first job downloads that release. It compiles a commit that has no release, which needs Rust 1.100.

# All shards must run the same program. Its folder also contains the Java agent.
install-trial:
  image: rust:1
  cache: { key: trial-$TRIAL_COMMIT, paths: [kafka-trial] }
  script:
    - git clone -q --filter=blob:none --no-checkout "$TRIAL_REPOSITORY" trial-source
    - git -C trial-source checkout -q "$TRIAL_COMMIT"
    - trial-source/install.sh "$TRIAL_REPOSITORY" "$TRIAL_COMMIT" kafka-trial
  artifacts:
    paths: [kafka-trial]

explore:
  image: rust:1
  needs: [install-trial]
  parallel: 4
  timeout: 90m
  variables: { SEEDS: "2000" }
  script:
    - kafka-trial/bin/trial explore ./chaos --runs "$SEEDS" --shard auto --campaign "$CI_PIPELINE_IID" --ci-build-id "$CI_PIPELINE_IID" --out results
  # The merge gives the verdict, even if a shard is missing.
  allow_failure: true
  artifacts:
    when: always
    paths: [results]

merge:
  image: rust:1
  needs: [install-trial, explore]
  script:
    - mkdir report
    - kafka-trial/bin/trial merge results --ci-build-id "$CI_PIPELINE_IID" --out report --format junit > report/junit.xml
  artifacts:
    when: always
    reports:
      junit: report/junit.xml
    paths: [report]

# Generated scenarios. Add `--config server.properties` to test your settings.
search:
  image: rust:1
  needs: [install-trial]
  timeout: 90m
  variables: { SEEDS: "2000" }
  script:
    - kafka-trial/bin/trial explore --swarm --runs "$SEEDS" --campaign "$CI_PIPELINE_IID" --out search
  artifacts:
    when: always
    paths: [search]
