"""Real clients and Kafka's tools against a cluster with TLS, SASL, ACLs and quotas."""

import contextlib
import json
import re
import ssl
import time
from pathlib import Path

import confluent_kafka
import kafka
import pytest
from credentials import AUTHORIZER, PASSWORD, make_certificates, stores
from testbed import BROKER, Process, free_ports, java, run, until

SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required"
SESSION_MS = 3000
# With SSL, a client logs in with its certificate.
PROTOCOLS = ["SASL_SSL", "SSL"]

KAFKAJS = """
const {Kafka, logLevel} = require('kafkajs'), [broker, options, value] = process.argv.slice(1);
const kafka = new Kafka({brokers: [broker], logLevel: logLevel.NOTHING, ...JSON.parse(options)});
(async () => {
  const producer = kafka.producer(), consumer = kafka.consumer({groupId: 'app-' + value});
  await producer.connect();
  await producer.send({topic: 'app', messages: [{value}]});
  await consumer.connect();
  await consumer.subscribe({topic: 'app', fromBeginning: true});
  await consumer.run({eachMessage: async ({message}) => { if (`${message.value}` === value) process.exit(0); }});
})().catch(error => { console.error(error); process.exit(1); });
"""


class Cluster:
    """Three nodes. Brokers know each other by certificates, and controllers by SCRAM. Clients can use both."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.nodes, ports = folder, [], free_ports(9)
        self.address = {"SSL": f"localhost:{ports[0]}", "SASL_SSL": f"localhost:{ports[3]}"}
        voters = ",".join(f"{node}@localhost:{ports[node + 5]}" for node in (1, 2, 3))
        for node in (1, 2, 3):
            listeners = zip(("SSL", "SASL_SSL", "CONTROLLER"), ports[node - 1::3])
            file = self.write(f"{node}", [
                f"node.id={node}", "process.roles=broker,controller", f"log.dirs={folder}/{node}",
                "listeners=" + ",".join(f"{name}://localhost:{port}" for name, port in listeners),
                "controller.listener.names=CONTROLLER", f"controller.quorum.voters={voters}",
                "listener.security.protocol.map=CONTROLLER:SASL_SSL,SSL:SSL,SASL_SSL:SASL_SSL",
                "security.inter.broker.protocol=SSL", *stores(folder, "admin"),
                "listener.name.ssl.ssl.client.auth=required", "ssl.principal.mapping.rules=RULE:^CN=([^,]*),.*$/$1/",
                "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512", "sasl.mechanism.controller.protocol=SCRAM-SHA-512",
                f'listener.name.controller.scram-sha-512.sasl.jaas.config={SCRAM} username=admin password="{PASSWORD}";',
                AUTHORIZER, "super.users=User:admin", "group.initial.rebalance.delay.ms=0",
                "offsets.topic.num.partitions=3", f"listener.name.controller.connections.max.reauth.ms={SESSION_MS}",
            ])
            admin = f"SCRAM-SHA-512=[name=admin,password={PASSWORD}]"
            run([BROKER, "format", "-t", "secured", "-c", file, "--add-scram", admin])

    def write(self, name: str, lines: list[str]) -> str:
        (self.folder / f"{name}.properties").write_text("\n".join(lines) + "\n")
        return str(self.folder / f"{name}.properties")

    def start(self) -> None:
        for node in (1, 2, 3):
            args = [BROKER, "start", "-c", f"{self.folder}/{node}.properties", "--log", "debug"]
            self.nodes.append(Process(f"node-{node}", args, self.folder))
        for node in self.nodes:
            node.wait_for("is ready after", seconds=90)

    def java_settings(self, protocol: str, user: str) -> str:
        login = ["sasl.mechanism=SCRAM-SHA-256", f'sasl.jaas.config={SCRAM} username={user} password="{PASSWORD}";']
        lines = [f"security.protocol={protocol}", *stores(self.folder, user), *(login if protocol != "SSL" else [])]
        return self.write(f"{user}-{protocol}", lines)

    def tool(self, name: str, *args: str) -> str:
        settings = self.java_settings("SSL", "admin")
        return java(name, "--bootstrap-server", self.address["SSL"], "--command-config", settings, *args)

    def librdkafka(self, protocol: str, user: str = "alice", password: str = PASSWORD) -> dict[str, str]:
        own = {"ssl.certificate.location": f"{self.folder}/{user}.pem", "ssl.key.location": f"{self.folder}/{user}.key"}
        login = {"sasl.mechanism": "SCRAM-SHA-256", "sasl.username": user, "sasl.password": password}
        return {"bootstrap.servers": self.address[protocol], "security.protocol": protocol, "log_level": "0",
                "ssl.ca.location": f"{self.folder}/ca.pem", **(own if protocol == "SSL" else login)}


def produce(settings: dict[str, str], topic: str, values: list[bytes], seconds: int = 30) -> set[str]:
    """The errors of the records. `None` stands for an acknowledgement."""
    producer, errors = confluent_kafka.Producer({**settings, "message.timeout.ms": seconds * 1000}), set()
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: errors.add(error.name() if error else "None"))
        producer.flush()
    return errors


def administer(cluster: Cluster) -> None:
    for topic in ("app", "private"):
        cluster.tool("topics", "--create", "--topic", topic, "--replication-factor", "3")
    cluster.tool("configs", "--alter", "--user", "alice", "--add-config", f"SCRAM-SHA-256=[password={PASSWORD}]")
    cluster.tool("acls", "--add", "--allow-principal", "User:alice", "--producer", "--consumer", "--topic", "app",
                 "--group", "app", "--resource-pattern-type", "prefixed")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """A cluster in which the user alice may use the topic `app`, but not `private`."""
    folder = tmp_path_factory.mktemp("secured")
    make_certificates(folder)
    cluster = Cluster(folder)
    try:
        cluster.start()
        administer(cluster)
        yield cluster
    finally:
        for node in cluster.nodes:
            node.process.kill()
            node.process.wait()


def test_kafkas_tools_create_topics_a_scram_user_and_acls(cluster):
    listed = cluster.tool("acls", "--list", "--topic", "app", "--resource-pattern-type", "match")
    assert "principal=User:alice, host=*, operation=WRITE, permissionType=ALLOW" in listed, listed


@pytest.mark.long
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_java_writes_and_reads_in_a_group(cluster, protocol):
    value = f"java-{protocol}"
    args = ["--bootstrap-server", cluster.address[protocol], "--topic", "app"]
    args += ["--command-config", cluster.java_settings(protocol, "alice")]
    java("console-producer", *args, stdin=value.encode())

    with contextlib.closing(confluent_kafka.Consumer({**cluster.librdkafka("SSL"), "group.id": "app"})) as consumer:
        _, end = consumer.get_watermark_offsets(confluent_kafka.TopicPartition("app", 0), 60)
    read = java("console-consumer", *args, "--group", f"app-{value}", "--from-beginning", "--max-messages", str(end))
    assert value in read, read


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_librdkafka_writes_and_reads_in_a_group(cluster, protocol):
    value, settings = f"librdkafka-{protocol}", cluster.librdkafka(protocol)
    assert produce({**settings, "enable.idempotence": "true"}, "app", [value.encode()]) == {"None"}
    consumer = confluent_kafka.Consumer({**settings, "group.id": f"app-{value}", "auto.offset.reset": "earliest"})
    consumer.subscribe(["app"])
    until(60, "the record is read", lambda: any(one.value() == value.encode() for one in consumer.consume(9, 0.2)))
    consumer.close()


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_kafka_python_writes_and_reads_in_a_group(cluster, protocol):
    value, folder = f"python-{protocol}", cluster.folder
    own = {"ssl_certfile": f"{folder}/alice.pem", "ssl_keyfile": f"{folder}/alice.key"}
    login = {"sasl_mechanism": "SCRAM-SHA-256", "sasl_plain_username": "alice", "sasl_plain_password": PASSWORD}
    settings = {"bootstrap_servers": cluster.address[protocol], "security_protocol": protocol,
                "ssl_cafile": f"{folder}/ca.pem", **(own if protocol == "SSL" else login)}
    producer = kafka.KafkaProducer(**settings)
    producer.send("app", value.encode()).get(60)
    producer.close()
    consumer = kafka.KafkaConsumer("app", group_id=f"app-{value}", auto_offset_reset="earliest",
                                   consumer_timeout_ms=60_000, **settings)
    assert any(one.value == value.encode() for one in consumer), "the record is not read"
    consumer.close()


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_kafkajs_writes_and_reads_in_a_group(cluster, protocol):
    ca, cert, key = ((cluster.folder / name).read_text() for name in ("ca.pem", "alice.pem", "alice.key"))
    login = {"ssl": {"ca": ca}, "sasl": {"mechanism": "scram-sha-256", "username": "alice", "password": PASSWORD}}
    options = {"ssl": {"ca": ca, "cert": cert, "key": key}} if protocol == "SSL" else login
    run(["node", "-e", KAFKAJS, cluster.address[protocol], json.dumps(options), f"kafkajs-{protocol}"])


@pytest.mark.long
def test_kafka_configs_renews_the_certificate_of_a_running_broker(cluster):
    def change(user: str) -> None:
        cluster.tool("configs", "--alter", "--broker", "1", "--add-config",
                     f"listener.name.sasl_ssl.ssl.keystore.location={cluster.folder}/{user}.p12,"
                     f"listener.name.sasl_ssl.ssl.keystore.password={PASSWORD}")
        host, port = cluster.address["SASL_SSL"].split(":")
        wanted = (cluster.folder / f"{user}.pem").read_text()
        until(30, f"the certificate is {user}", lambda: ssl.get_server_certificate((host, int(port))) == wanted)

    change("renewed")
    assert produce(cluster.librdkafka("SASL_SSL"), "app", [b"x"]) == {"None"}
    described = cluster.tool("configs", "--describe", "--broker", "1")
    assert "renewed.p12" in described and PASSWORD not in described, described
    change("admin")


def test_a_missing_right_a_wrong_password_an_expired_certificate_and_plain_text_are_refused(cluster):
    errors = produce(cluster.librdkafka("SASL_SSL"), "private", [b"x"])
    assert errors == {"TOPIC_AUTHORIZATION_FAILED"}
    for settings, line in [
        (cluster.librdkafka("SASL_SSL", password="wrong"), "login-failed"),
        (cluster.librdkafka("SSL", "expired"), "tls-failed.*[Ee]xpired"),
        ({"bootstrap.servers": cluster.address["SSL"], "log_level": "0"}, "tls-failed.*corrupt message"),
    ]:
        def is_logged(settings: dict[str, str] = settings, line: str = line) -> bool:
            assert produce(settings, "app", [b"x"], seconds=1) == {"_MSG_TIMED_OUT"}, line
            return bool(re.search(line, (cluster.folder / "node-1.err").read_text()))
        until(30, f"the log has {line}", is_logged)
    assert all(PASSWORD not in log.read_text() for log in cluster.folder.glob("node-*.err")), "a log has the password"


def test_a_quota_from_kafka_configs_slows_a_producer_down(cluster):
    cluster.tool("configs", "--alter", "--user", "alice", "--client", "slow", "--add-config", "producer_byte_rate=10000")
    described = cluster.tool("configs", "--describe", "--user", "alice", "--client", "slow")
    assert "producer_byte_rate=10000" in described, described
    began = time.monotonic()
    assert produce({**cluster.librdkafka("SSL"), "client.id": "slow"}, "app", [bytes(10_000)] * 14) == {"None"}
    took = time.monotonic() - began
    # The first ten seconds of the quota are free, and so is the last record.
    assert took > 2.9, took


@pytest.mark.long
def test_trial_torture_reaches_the_cluster_with_command_config(trial, cluster):
    run([trial, "torture", "--bootstrap", cluster.address["SSL"], "--time", "3s", "--out", f"{cluster.folder}/torture",
         "--command-config", cluster.java_settings("SSL", "admin")], timeout=300)


# This stops a node, so it is the last test with the cluster.
def test_a_jks_store_is_refused_with_the_command_that_converts_it(cluster):
    cluster.nodes.pop(0).end()
    override = f"ssl.truststore.location={cluster.folder}/trusted.JKS"
    done = run([BROKER, "start", "-c", f"{cluster.folder}/1.properties", "--override", override], ok=False)
    assert done.returncode != 0 and b"keytool -importkeystore" in done.stderr, done.stderr


def assert_serves_only_its_clients(*start: str) -> None:
    """`start` runs a command with the settings of both kinds of clients."""
    script = 'kcat="kcat -q -F $KAFKA_LIBRDKAFKA_CONF -b $KAFKA_BOOTSTRAP_SERVERS -t one"; echo hello | $kcat -P && '
    script += '$kcat -C -e && ! kcat -b $KAFKA_BOOTSTRAP_SERVERS -L -m 1 && grep -q SSL $KAFKA_CLIENT_PROPERTIES'
    output = run([*start, "--port", "0", "--topic", "one:1", "--", "sh", "-c", script], timeout=120).stdout
    assert b"hello" in output, output


@pytest.mark.parametrize("flags", [["--tls"], ["--tls", "--user", 'alice:a"b\\c']], ids=["tls", "user"])
def test_broker_dev_serves_only_clients_with_its_settings(flags):
    assert_serves_only_its_clients(BROKER, "dev", *flags)


def test_a_run_of_trial_serve_with_tls_and_a_user_replays(trial, tmp_path):
    served = str(tmp_path / "served")
    assert_serves_only_its_clients(trial, "serve", "--tls", "--user", f"alice:{PASSWORD}", "--out", served)
    run([trial, "replay", served])
    contents = run(["sh", "-c", 'gzip -cdf "$0"/*', served]).stdout
    assert PASSWORD.encode() not in contents, "the run's folder has the password"
