"""What TLS and 1,000 ACLs cost, beside Apache Kafka. It prints figures and checks none.

BROKER should be a release build. With BASELINE, an earlier build, it also compares their plain listeners.
"""

import itertools
import os
import shutil
from pathlib import Path

import compare
import confluent_kafka
from confluent_kafka import admin as kafka_admin
from credentials import AUTHORIZER, make_certificates, stores
from loads import Round, measured
from tables import print_table
from testbed import run

RECORDS, RECORD = 250_000, 1024
ACLS = 1000


def acl(kind: str, name: str, user: str) -> kafka_admin.AclBinding:
    return kafka_admin.AclBinding(kind, name, "prefixed", f"User:{user}", "*", "all", "allow")


def client(folder: Path, user: str) -> dict[str, str]:
    return {"security.protocol": "SSL", "ssl.ca.location": f"{folder}/ca.pem",
            "ssl.certificate.location": f"{folder}/{user}.pem", "ssl.key.location": f"{folder}/{user}.key"}


def start(cluster: compare.Cluster, folder: Path, is_secured: bool) -> dict[str, str]:
    """Returns the settings of a client that is no super user."""
    lines = ["listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:SSL", *stores(folder, "admin"),
             "ssl.client.auth=required", "ssl.principal.mapping.rules=RULE:^CN=([^,]*),.*$/$1/", AUTHORIZER,
             "super.users=User:admin", "inter.broker.listener.name=PLAINTEXT"]
    for file in cluster.folder.glob("*.properties") if is_secured else []:
        file.write_text(file.read_text() + "\n".join(lines) + "\n")
    settings = {"bootstrap.servers": cluster.bootstrap, **(client(folder, "admin") if is_secured else {})}
    use_for_kcat(folder, settings)
    cluster.start()
    if not is_secured:
        return settings
    acls = [acl("topic", f"load-{number}.", f"user-{number}") for number in range(ACLS - 1)]
    admin = kafka_admin.AdminClient(settings)
    for created in admin.create_acls([*acls, acl("topic", "load", "alice")]).values():
        created.result(60)
    return {**settings, **client(folder, "alice")}


def use_for_kcat(folder: Path, settings: dict[str, str]) -> None:
    (folder / "kcat.conf").write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    os.environ["KCAT_CONFIG"] = str(folder / "kcat.conf")


def one_round(cluster: compare.Cluster, settings: dict[str, str], topic: str) -> Round:
    """Writes the records with acks=all, and reads them."""
    admin = kafka_admin.AdminClient(settings)
    admin.create_topics([kafka_admin.NewTopic(topic, 3, 3)])[topic].result(60)
    producer, value = confluent_kafka.Producer({**settings, "enable.idempotence": True}), bytes(RECORD)

    def work() -> int:
        for number in range(RECORDS):
            producer.produce(topic, value, partition=number % 3)
            if number % 50_000 == 49_999:
                assert producer.flush(300) == 0, "records are left in the producer"
        read = run(["kcat", "-C", "-q", "-e", "-t", topic, "-f", "."], timeout=300).stdout
        assert len(read) == RECORDS, f"{len(read)} records were read"
        return RECORDS

    cost = measured(cluster, work)
    admin.delete_topics([topic])[topic].result(60)
    return cost


def measure(folder: Path, name: str, binary: str, is_secured: bool) -> float | None:
    """CPU-seconds of the three nodes for one round."""
    (folder / name).mkdir()
    compare.BROKER = binary
    cluster = compare.Cluster(name, folder / name)
    try:
        settings = start(cluster, folder, is_secured)
        use_for_kcat(folder, settings)
        load = (one_round(cluster, settings, f"load{turn}") for turn in itertools.count())
        rounds = compare.warm_rounds(name, "secured" if is_secured else "plain", load)
    finally:
        cluster.stop()
    shutil.rmtree(cluster.folder)
    seconds: float | None = compare.cpu_seconds(rounds, RECORDS)
    return seconds


def security_cost(folder: Path) -> None:
    make_certificates(folder)
    broker, baseline = compare.BROKER, os.environ.get("BASELINE")
    secured = [measure(folder, name, broker, True) for name in ("ours", "kafka")]
    plain, row = measure(folder, "ours", broker, False), "plain listeners, CPU-seconds"
    print_table({f"TLS and {ACLS:,} ACLs, CPU-seconds": secured, row: (plain, None)})
    if baseline:
        print_table({row: (plain, measure(folder, "ours", baseline, False))}, "ours | baseline")
