# Tests a fork of Apache Kafka, and an upgrade to it. Only a failure that BASELINE does not have fails the pipeline.
#
# Set the variables TRIAL_REPOSITORY and TRIAL_COMMIT of your project to the git URL and a tag of Kafka Trial. The
# first job downloads that release, or compiles a commit that has none. The file accepted-failures.txt lists what your
# team tolerates, and can be empty.
variables: { BASELINE: "4.3.1", SEEDS: "200" }

# All shards must run the same program and the same jars.
install-trial:
  image: rust:1-bookworm
  cache: { key: trial-$TRIAL_COMMIT, paths: [kafka-trial] }
  script:
    - git clone -q --filter=blob:none --no-checkout "$TRIAL_REPOSITORY" trial-source
    - git -C trial-source checkout -q "$TRIAL_COMMIT"
    - trial-source/install.sh "$TRIAL_REPOSITORY" "$TRIAL_COMMIT" kafka-trial
  artifacts:
    paths: [kafka-trial]

build-kafka:
  image: maven:3-eclipse-temurin-25
  script:
    - ./gradlew releaseTarGz
    - mkdir kafka && tar -xzf "$(ls core/build/distributions/*.tgz | grep -v site-docs)" -C kafka --strip-components 1
  artifacts:
    paths: [kafka/libs]

.campaign:
  image: maven:3-eclipse-temurin-25
  needs: [install-trial, build-kafka]
  parallel: 4
  timeout: 2h
  script:
    - >-
      kafka-trial/bin/trial explore $TESTED --baseline "$BASELINE" --accept accepted-failures.txt
      --runs "$SEEDS" --shard auto --campaign "$CI_PIPELINE_IID" --ci-build-id "$CI_PIPELINE_IID" --out "results/$PART"
  # The merge gives the verdict, even if a shard is missing.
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
