"""Real clients and Kafka's tools against a cluster with TLS, SASL, ACLs and quotas."""

import json
import os
import re
import ssl
import time
from pathlib import Path

import confluent_kafka
import kafka
from testbed import BROKER, TALLY, Process, expect, free_ports, java, run, until

AUTHORIZER = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule required"
# Of all users and stores.
PASSWORD = "hunter2-secret"
SESSION_MS = 3000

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


def make_certificates(folder: Path) -> None:
    """An authority, and what it signs: as PEM, as PKCS#12 from OpenSSL, and as stores from keytool."""
    def openssl(*args: object) -> None:
        run(["openssl", *map(str, args)])

    ca, ca_key = folder / "ca.pem", folder / "ca.key"
    openssl("req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=authority", "-keyout", ca_key, "-out", ca,
            "-addext", "keyUsage=keyCertSign")
    (folder / "names").write_text("subjectAltName=DNS:localhost,IP:127.0.0.1\nauthorityKeyIdentifier=keyid\n")
    for name, user, days in [("admin", "admin", 2), ("renewed", "admin", 3), ("alice", "alice", 2), ("expired", "alice", 0)]:
        key, request, pem, store = (folder / f"{name}.{end}" for end in ("key", "csr", "pem", "p12"))
        subject = f"/O=shop/CN={user}"
        openssl("req", "-newkey", "rsa:2048", "-nodes", "-subj", subject, "-keyout", key, "-out", request)
        openssl("x509", "-req", "-in", request, "-CA", ca, "-CAkey", ca_key, "-CAcreateserial", "-days", days,
                "-extfile", folder / "names", "-out", pem)
        openssl("pkcs12", "-export", "-inkey", key, "-in", pem, "-passout", f"pass:{PASSWORD}", "-out", store)
    for kind in ("PKCS12", "JKS"):
        run(["keytool", "-importcert", "-noprompt", "-file", ca, "-keystore", folder / f"trusted.{kind}",
             "-storetype", kind, "-storepass", PASSWORD])


def stores(folder: Path, user: str) -> list[str]:
    """The same keys serve nodes and Java clients."""
    return ["ssl.keystore.type=PKCS12", f"ssl.keystore.location={folder}/{user}.p12",
            "ssl.truststore.type=PKCS12", f"ssl.truststore.location={folder}/trusted.PKCS12",
            f"ssl.keystore.password={PASSWORD}", f"ssl.truststore.password={PASSWORD}"]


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
    listed = cluster.tool("acls", "--list", "--topic", "app", "--resource-pattern-type", "match")
    expect("principal=User:alice, host=*, operation=WRITE, permissionType=ALLOW" in listed, listed)


def with_java(cluster: Cluster, protocol: str) -> None:
    value = f"java-{protocol}"
    args = ["--bootstrap-server", cluster.address[protocol], "--topic", "app"]
    args += ["--command-config", cluster.java_settings(protocol, "alice")]
    java("console-producer", *args, stdin=value.encode())
    read = java("console-consumer", *args, "--group", f"app-{value}", "--from-beginning", "--max-messages",
                "1" if protocol == "SASL_SSL" else "5")
    expect(value in read, read)


def with_librdkafka(cluster: Cluster, protocol: str) -> None:
    value, settings = f"librdkafka-{protocol}", cluster.librdkafka(protocol)
    expect(produce({**settings, "enable.idempotence": "true"}, "app", [value.encode()]) == {"None"})
    consumer = confluent_kafka.Consumer({**settings, "group.id": f"app-{value}", "auto.offset.reset": "earliest"})
    consumer.subscribe(["app"])
    until(60, "the record is read", lambda: any(one.value() == value.encode() for one in consumer.consume(9, 0.2)))
    consumer.close()


def with_kafka_python(cluster: Cluster, protocol: str) -> None:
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
    expect(any(one.value == value.encode() for one in consumer), "the record is not read")
    consumer.close()


def with_kafkajs(cluster: Cluster, protocol: str) -> None:
    ca, cert, key = ((cluster.folder / name).read_text() for name in ("ca.pem", "alice.pem", "alice.key"))
    login = {"ssl": {"ca": ca}, "sasl": {"mechanism": "scram-sha-256", "username": "alice", "password": PASSWORD}}
    options = {"ssl": {"ca": ca, "cert": cert, "key": key}} if protocol == "SSL" else login
    run(["node", "-e", KAFKAJS, cluster.address[protocol], json.dumps(options), f"kafkajs-{protocol}"])


def refusals(cluster: Cluster) -> None:
    errors = produce(cluster.librdkafka("SASL_SSL"), "private", [b"x"])
    expect(errors == {"TOPIC_AUTHORIZATION_FAILED"}, errors)
    for settings, line in [
        (cluster.librdkafka("SASL_SSL", password="wrong"), "login-failed"),
        (cluster.librdkafka("SSL", "expired"), "tls-failed.*[Ee]xpired"),
        ({"bootstrap.servers": cluster.address["SSL"], "log_level": "0"}, "tls-failed.*corrupt message"),
    ]:
        def is_logged(settings: dict[str, str] = settings, line: str = line) -> bool:
            expect(produce(settings, "app", [b"x"], seconds=1) == {"_MSG_TIMED_OUT"}, line)
            return bool(re.search(line, (cluster.folder / "node-1.err").read_text()))
        until(30, f"the log has {line}", is_logged)
    expect(all(PASSWORD not in log.read_text() for log in cluster.folder.glob("node-*.err")), "a log has the password")


def throttled(cluster: Cluster) -> str:
    cluster.tool("configs", "--alter", "--user", "alice", "--client", "slow", "--add-config", "producer_byte_rate=10000")
    described = cluster.tool("configs", "--describe", "--user", "alice", "--client", "slow")
    expect("producer_byte_rate=10000" in described, described)
    began = time.monotonic()
    expect(produce({**cluster.librdkafka("SSL"), "client.id": "slow"}, "app", [bytes(10_000)] * 14) == {"None"})
    took = time.monotonic() - began
    # The first ten seconds of the quota are free, and so is the last record.
    expect(took > 2.9, took)
    return f"140 kB in {took:.1f} s"


def renew(cluster: Cluster) -> None:
    def change(user: str) -> None:
        cluster.tool("configs", "--alter", "--broker", "1", "--add-config",
                     f"listener.name.sasl_ssl.ssl.keystore.location={cluster.folder}/{user}.p12,"
                     f"listener.name.sasl_ssl.ssl.keystore.password={PASSWORD}")
        host, port = cluster.address["SASL_SSL"].split(":")
        wanted = (cluster.folder / f"{user}.pem").read_text()
        until(30, f"the certificate is {user}", lambda: ssl.get_server_certificate((host, int(port))) == wanted)

    change("renewed")
    expect(produce(cluster.librdkafka("SASL_SSL"), "app", [b"x"]) == {"None"})
    described = cluster.tool("configs", "--describe", "--broker", "1")
    expect("renewed.p12" in described and PASSWORD not in described, described)
    change("admin")


def java_store(cluster: Cluster) -> None:
    cluster.nodes.pop(0).end()
    override = f"ssl.truststore.location={cluster.folder}/trusted.JKS"
    done = run([BROKER, "start", "-c", f"{cluster.folder}/1.properties", "--override", override], ok=False)
    expect(done.returncode != 0 and b"keytool -importkeystore" in done.stderr, done.stderr)


def one_line(*start: str) -> None:
    """`start` runs a command with the settings of both kinds of clients."""
    script = 'kcat="kcat -q -F $KAFKA_LIBRDKAFKA_CONF -b $KAFKA_BOOTSTRAP_SERVERS -t one"; echo hello | $kcat -P && '
    script += '$kcat -C -e && ! kcat -b $KAFKA_BOOTSTRAP_SERVERS -L -m 1 && grep -q SSL $KAFKA_CLIENT_PROPERTIES'
    output = run([*start, "--port", "0", "--topic", "one:1", "--", "sh", "-c", script], timeout=120).stdout
    expect(b"hello" in output, output)


def serve_and_replay(trial: str, folder: Path) -> None:
    one_line(trial, "serve", "--tls", "--user", f"alice:{PASSWORD}", "--out", str(folder / "served"))
    run([trial, "replay", str(folder / "served")])
    contents = run(["sh", "-c", 'gzip -cdf "$0"/*', str(folder / "served")]).stdout
    expect(PASSWORD.encode() not in contents, "the run's folder has the password")


def torture(trial: str, cluster: Cluster) -> None:
    run([trial, "torture", "--bootstrap", cluster.address["SSL"], "--time", "3s", "--out", f"{cluster.folder}/torture",
         "--command-config", cluster.java_settings("SSL", "admin")], timeout=300)


def security_checks(folder: Path) -> None:
    make_certificates(folder)
    cluster, trial = Cluster(folder), os.environ.get("TRIAL")
    try:
        cluster.start()
        TALLY.check("security: Kafka's tools create topics, a SCRAM user and ACLs", administer, cluster)
        clients = {"Java": with_java, "librdkafka": with_librdkafka, "kafka-python": with_kafka_python,
                   "kafkajs": with_kafkajs}
        for protocol, how in [("SASL_SSL", "SASL_SSL"), ("SSL", "a client certificate")]:
            for name, proof in clients.items():
                TALLY.check(f"security: {name} writes, and reads in a group, with {how}", proof, cluster, protocol)
        TALLY.check("security: kafka-configs renews the certificate of a running broker", renew, cluster)
        TALLY.check("security: a missing right, a wrong password, an expired certificate and plain text are refused",
                    refusals, cluster)
        TALLY.check("security: a quota from kafka-configs slows a producer down", throttled, cluster)
        if trial:
            TALLY.check("security: trial torture reaches the cluster with --command-config", torture, trial, cluster)
        TALLY.check("security: a JKS store is refused with the command that converts it", java_store, cluster)
    finally:
        for node in cluster.nodes:
            node.process.kill()
            node.process.wait()
    for flags in (["--tls"], ["--tls", "--user", 'alice:a"b\\c']):
        TALLY.check(f"security: broker dev {' '.join(flags[:2])} serves only clients with its settings",
                    one_line, BROKER, "dev", *flags)
    if trial:
        TALLY.check("security: a run of trial serve with TLS and a user replays", serve_and_replay, trial, folder)
