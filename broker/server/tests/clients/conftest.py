"""Fixtures of the tests with unmodified clients. Run the tests with `.ci/clients.sh --pytest`.

The tests of a module share a cluster, and run in the order of the file. A step that several tests need is a fixture,
so each test also runs alone.
"""

import os

import pytest
from testbed import BROKER, Processes, running


@pytest.fixture(scope="session")
def running_cluster(tmp_path_factory):
    """A context manager that starts three nodes with the given settings, and kills them at its end."""
    def running_nodes(settings=(), binary=BROKER):
        return running(Processes(tmp_path_factory.mktemp("cluster"), settings, binary=binary))

    return running_nodes


@pytest.fixture(scope="session")
def trial():
    """The path of `trial`."""
    return os.environ["TRIAL"]
