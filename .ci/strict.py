"""A pytest plugin for the tests with real clients."""

import platform
import signal

import pytest

# Every test can run on the platform that we fully support.
FORBIDS_SKIPS = (platform.system(), platform.machine()) == ("Linux", "x86_64")


def pytest_configure() -> None:
    """The background jobs of a shell ignore SIGINT, and the programs under test would inherit that."""
    signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_sessionfinish(session: pytest.Session) -> None:
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    if FORBIDS_SKIPS and reporter and reporter.stats.get("skipped") and session.exitstatus == pytest.ExitCode.OK:
        reporter.write_line("\nFAILED: a test was skipped, although every test can run on Linux on x86-64")
        session.exitstatus = pytest.ExitCode.TESTS_FAILED
