//! The archive's README, and the files that build a container image from it.

use std::path::Path;

const README: &str = "\
Kafka Trial

  bin/trial run leader-crash --seed 42    a Kafka cluster in a simulated world, and what it did
  bin/broker dev                          a local Kafka cluster on port 9092

catalog/ has the scenarios of `trial`, completions/ scripts for shells, and man/ the manual pages.
";

const README_CONTAINER: &str = "
A container with a local cluster, for Docker or Podman:
  docker build -t kafka-trial . && docker run -p 9092-9094:9092-9094 kafka-trial
With CLUSTER_ID and the KAFKA_* variables of the image apache/kafka, it runs the node that they describe.

A container with `trial`, Java and Maven, for runs with --kafka:
  docker build -f Dockerfile.java -t kafka-trial-java . && docker run kafka-trial-java trial doctor leader-crash
";

/// It has no entry point, because CI servers start a shell.
const DOCKERFILE_JAVA: &str = "\
# `trial` with what --kafka needs. Maven fetches Apache Kafka at its first run.
ARG BASE=docker.io/library/debian:bookworm-slim
FROM $BASE
RUN apt-get update && apt-get install -y --no-install-recommends openjdk-17-jdk-headless maven && rm -rf /var/lib/apt/lists
COPY share/ /usr/local/share/
COPY bin/ /usr/local/bin/
WORKDIR /trial
CMD [\"trial\", \"-h\"]
";

const DOCKERFILE: &str = "\
# A local Kafka cluster. Clients on the same machine connect to 127.0.0.1:9092.
# With the KAFKA_* variables of the image apache/kafka, it runs the node that they describe.
FROM debian:stable-slim
COPY bin/ /usr/local/bin/
EXPOSE 9092-9094
ENTRYPOINT [\"broker\"]
CMD [\"container\"]
";

/// Writes the README into `folder`, and the container's files if the binaries are for Linux.
pub(super) fn write(folder: &Path, os: &str) -> std::io::Result<()> {
    if os != "linux" {
        return std::fs::write(folder.join("README"), README);
    }
    std::fs::write(folder.join("README"), [README, README_CONTAINER].concat())?;
    std::fs::write(folder.join("Dockerfile"), DOCKERFILE)?;
    std::fs::write(folder.join("Dockerfile.java"), DOCKERFILE_JAVA)?;
    std::fs::write(folder.join("Containerfile"), DOCKERFILE)
}
