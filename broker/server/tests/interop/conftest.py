"""Unmodified Kafka clients against `broker dev` and `broker start`. Run the tests with `.ci/clients.sh`.

The tests of a part share a cluster, and each test continues from the state that the previous test left. Select whole
parts with `--only`, because most tests cannot run alone.
"""

import pytest


def pytest_addoption(parser):
    parser.addoption("--only", help="the parts to run, separated by commas")
    parser.addoption("--kills", type=int, default=3, help="how many brokers the part `kill` kills")


def pytest_configure(config):
    config.addinivalue_line("markers", "part(name): the name by which --only selects the test")


def part_of(test):
    return test.get_closest_marker("part").args[0]


def pytest_collection_modifyitems(config, items):
    if config.getoption("only") is None:
        return
    selected = set(config.getoption("only").split(","))
    parts = {part_of(test) for test in items}
    if unknown := selected - parts:
        raise pytest.UsageError(f"--only: there is no part `{min(unknown)}`; choose from {', '.join(sorted(parts))}")
    items[:] = [test for test in items if part_of(test) in selected]


@pytest.fixture(scope="module")
def folder(request, tmp_path_factory):
    """The folder for the data and the logs of a module's processes."""
    return tmp_path_factory.mktemp(request.module.__name__)
