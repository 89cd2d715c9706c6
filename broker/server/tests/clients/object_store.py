"""A MinIO server, and the settings of tiered storage."""

import contextlib
import os
import urllib.request

from testbed import Process, free_ports, until

KEY, SECRET = "trial-user", "trial-secret-1234"
TIERED = {"remote.storage.enable": "true", "local.retention.ms": "1"}
SETTINGS = [
    "remote.log.storage.system.enable=true",
    "remote.log.manager.task.interval.ms=200",
    "rlmm.config.remote.log.metadata.topic.num.partitions=2",
]


class Minio:
    def __init__(self, folder):
        self.folder, self.bucket = folder, folder / "minio" / "segments"
        self.bucket.mkdir(parents=True)
        self.address = f"127.0.0.1:{free_ports(1)[0]}"

    def start(self):
        env = [f"MINIO_ROOT_USER={KEY}", f"MINIO_ROOT_PASSWORD={SECRET}", "MINIO_BROWSER=off", "MINIO_UPDATE=off"]
        args = ["server", self.bucket.parent, "--address", self.address, "--certs-dir", self.folder / "certs"]
        self.process = Process("minio", ["env", *env, os.environ["MINIO"], *args], self.folder)
        until(120, "MinIO serves", self.serves)

    def serves(self):
        with contextlib.suppress(OSError):
            return urllib.request.urlopen(f"http://{self.address}/minio/health/cluster", timeout=5).status == 200

    def settings(self, bucket="segments", secret=SECRET):
        keys = {"url": f"s3://{bucket}/cluster", "endpoint": f"http://{self.address}", "region": "us-east-1",
                "access.key.id": KEY, "secret.access.key": secret}
        return [*SETTINGS, *(f"rsm.config.{key}={value}" for key, value in keys.items())]
