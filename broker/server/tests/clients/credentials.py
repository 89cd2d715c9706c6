"""The certificates, key stores and password of a secured cluster."""

from pathlib import Path

from testbed import run

AUTHORIZER = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
# Of all users and stores.
PASSWORD = "hunter2-secret"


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
