"""Fixtures of the tests with unmodified clients. Run the tests with `.ci/clients.sh --pytest`.

The tests of a module share a cluster, and run in the order of the file. A step that several tests need is a fixture,
so each test also runs alone.
"""

import contextlib
import os

import pytest
from testbed import BROKER, Processes


@pytest.fixture(scope="session")
def running_cluster(tmp_path_factory):
    """A context manager that starts three nodes with the given settings, and kills them at its end."""
    @contextlib.contextmanager
    def running(settings=(), binary=BROKER):
        cluster = Processes(tmp_path_factory.mktemp("cluster"), settings, binary=binary)
        try:
            cluster.start()
            yield cluster
        finally:
            cluster.kill()
            for node in cluster.processes.values():
                node.process.wait()

    return running


@pytest.fixture(scope="session")
def trial():
    """The path of `trial`."""
    return os.environ["TRIAL"]
