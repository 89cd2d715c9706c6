"""Fixtures of the tests of `trial` with real programs. Run the tests with `.ci/clients.sh --pytest`."""

import pytest


@pytest.fixture(scope="module")
def folder(request, tmp_path_factory):
    """The working directory of a module's tests, which holds the programs that they build."""
    return tmp_path_factory.mktemp(request.module.__name__)
