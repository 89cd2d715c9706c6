# Tests a fork of Apache Kafka, and an upgrade to it. Only a failure that BASELINE does not have fails the pipeline.
#
# Set the variables TRIAL_REPOSITORY and TRIAL_COMMIT of your project to the git URL and the commit of Kafka Trial. The file
# accepted-failures.txt lists what your team tolerates, and can be empty.
variables: { BASELINE: "4.3.1", SEEDS: "200" }

# All shards must run the same program and the same jars.
install-trial:
  image: rust:1-bookworm
  cache: { key: trial-$TRIAL_COMMIT, paths: [kafka-trial] }
  script:
    - RUSTFLAGS="--cfg madsim" cargo install --locked --git "$TRIAL_REPOSITORY" --rev "$TRIAL_COMMIT" --root kafka-trial scenarios
  artifacts:
    paths: [kafka-trial/bin]

build-kafka:
  image: maven:3-eclipse-temurin-17
  script:
    - ./gradlew releaseTarGz
    - mkdir kafka && tar -xzf "$(ls core/build/distributions/*.tgz | grep -v site-docs)" -C kafka --strip-components 1
  artifacts:
    paths: [kafka/libs]

.campaign:
  image: maven:3-eclipse-temurin-17
  needs: [install-trial, build-kafka]
  parallel: 4
  timeout: 2h
  script:
    - >-
      kafka-trial/bin/trial explore $TESTED --baseline "$BASELINE" --accept accepted-failures.txt
      --runs "$SEEDS" --shard auto --campaign "$CI_PIPELINE_IID" --ci-build-id "$CI_PIPELINE_IID" --out "results/$PART"
  # The merge gives the verdict, also on a shard that is missing.
  allow_failure: true
  artifacts:
    when: always
    paths: [results]

patch:
  extends: .campaign
  variables: { PART: patch, TESTED: --swarm --kafka kafka }

upgrade:
  extends: .campaign
  variables: { PART: upgrade, TESTED: rolling-upgrade swarm --kafka $BASELINE --upgrade-to kafka }

merge:
  image: rust:1-bookworm
  needs: [install-trial, patch, upgrade]
  parallel:
    matrix: [{ PART: [patch, upgrade] }]
  script:
    - mkdir report
    - kafka-trial/bin/trial merge "results/$PART" --ci-build-id "$CI_PIPELINE_IID" --out report --format junit > report/junit.xml
  artifacts:
    when: always
    reports:
      junit: report/junit.xml
    paths: [report]
