"""The pytest fixture `kafka`: a cluster for each test, which is judged when the test ends."""

from __future__ import annotations

import hashlib
import re
import shutil
from collections.abc import Generator, Iterator

import pytest

from .cluster import Cluster

CLUSTER = pytest.StashKey[Cluster]()


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "kafka(*arguments): arguments of `trial serve` for the fixture `kafka`")


@pytest.fixture
def kafka(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A simulated cluster. `@pytest.mark.kafka("--topic", "orders:3")` gives it arguments of `trial serve`."""
    marker = request.node.get_closest_marker("kafka")
    name = re.sub(r"[^\w.-]+", "-", request.node.name)[:80]
    unique = hashlib.sha256(request.node.nodeid.encode()).hexdigest()[:8]
    out = request.config.rootpath / "target" / "trial" / f"{name}-{unique}"
    shutil.rmtree(out, ignore_errors=True)
    cluster = Cluster(out, [str(word) for word in marker.args] if marker else [])
    request.node.stash[CLUSTER] = cluster
    yield cluster
    cluster.stop()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Names the report when a test fails. A test also fails if its run does not pass."""
    report = yield
    cluster = item.stash.get(CLUSTER, None)
    if cluster is None or report.when == "setup":
        return report
    if report.when == "call" and report.failed:
        # Other fixtures still need the cluster. The report is there when the test has ended.
        report.sections.append(("kafka", f"Look closer  {cluster.report}"))
    if report.when == "call" and not report.passed:
        del item.stash[CLUSTER]
    if report.when == "teardown" and report.passed and cluster.stop().exit_code != 0:
        report.outcome, report.longrepr = "failed", cluster.stop().text
    return report
