"""One run of `trial serve`."""

from __future__ import annotations

import http.client
import json
import os
import shutil
import subprocess
import sysconfig
import tempfile
import time
import urllib.parse
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

START_SECONDS = 60


class TrialError(Exception):
    """`trial` has refused a request, or could not start."""


@dataclass(frozen=True)
class Fault:
    kind: str
    target: str
    nodes: list[str]


@dataclass(frozen=True)
class Partition:
    leader: str | None
    leader_epoch: int
    replicas: list[str]
    isr: list[str]
    high_watermark: int | None


@dataclass(frozen=True)
class Group:
    state: str
    generation: int
    lag: int | None
    coordinator: str | None


@dataclass(frozen=True)
class Result:
    """The verdict of a run: `exit_code` is that of `trial`, and `text` what it printed."""

    exit_code: int
    text: str
    report: Path


def _program() -> str:
    """`TRIAL`, or the program from the same wheel, or the one on the path."""
    found = os.environ.get("TRIAL") or shutil.which("trial", path=sysconfig.get_path("scripts")) or shutil.which("trial")
    if found is None:
        raise TrialError("the program `trial` was not found; set TRIAL to its path")
    return found


def _known(kind: type, fields: Mapping[str, Any]) -> dict[str, Any]:
    """A later version of `trial` may send more fields."""
    return {name: fields[name] for name in kind.__annotations__}


class Cluster:
    """Starts a cluster that writes its report into the new folder `out`. `arguments` go to `trial serve`."""

    bootstrap_servers: str

    def __init__(self, out: Path, arguments: Sequence[str] = ()) -> None:
        self.report = out / "report.html"
        self._result: Result | None = None
        self._folder = tempfile.TemporaryDirectory()
        self._output = Path(self._folder.name, "output")
        addresses = Path(self._folder.name, "addresses")
        # The limit ends a cluster whose test was killed.
        limit = [] if any(word.startswith("--time-limit") for word in arguments) else ["--time-limit=1h"]
        command = [_program(), "serve", "--port=0", f"--out={out}", f"--addresses={addresses}", *limit, *arguments]
        with self._output.open("wb") as output:
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        deadline = time.monotonic() + START_SECONDS
        while not addresses.exists():
            if self._process.poll() is not None or time.monotonic() > deadline:
                raise TrialError(f"the cluster did not start:\n{self.stop().text}")
            time.sleep(0.01)
        found = json.loads(addresses.read_text(encoding="utf-8"))
        self.bootstrap_servers = found["bootstrap_servers"]
        self._control = urllib.parse.urlsplit(found["control"])

    def stop(self) -> Result:
        """Heals the cluster, and waits for the verdict."""
        if self._result is None:
            self._process.terminate()
            code = self._process.wait()
            self._result = Result(code, self._output.read_text(encoding="utf-8", errors="replace"), self.report)
            self._folder.cleanup()
        return self._result

    def step(self, step: Mapping[str, object]) -> list[Fault]:
        """Starts a `[[step]]` of the scenario grammar, and returns the faults that began. Without a trigger, it fires now."""
        return [Fault(**_known(Fault, fault)) for fault in self._call("POST", "step", step)["started"]]

    def crash(self, node: str, down: str | None = None) -> list[str]:
        """Ends the process of a node, such as `leader(orders-0)`. Returns the names of the nodes."""
        return self._hit("crash", node, "down", down)

    def power_loss(self, node: str, down: str | None = None) -> list[str]:
        return self._hit("power-loss", node, "down", down)

    def shutdown(self, node: str, down: str | None = None) -> list[str]:
        return self._hit("shutdown", node, "down", down)

    def pause(self, node: str, duration: str | None = None) -> list[str]:
        return self._hit("pause", node, "for", duration)

    def isolate(self, node: str, duration: str | None = None) -> list[str]:
        return self._hit("isolate", node, "for", duration)

    def refuse(self, api: str, error: str, times: int = 1) -> None:
        """Answers the next requests of an API with one of Kafka's errors."""
        self.step({"refuse-requests": {"api": api, "error": error, "times": times}})

    def skip_time(self, by: str) -> None:
        """Lets time pass at full speed, for example so that the session of a crashed broker ends."""
        self.step({"skip-time": {"by": by}})

    def heal(self) -> None:
        """Ends every fault."""
        self._call("POST", "heal", {})

    def wait_until(self, predicate: str, timeout: str = "60s") -> int:
        """Waits for a predicate of the grammar, such as `orders-0.leader-epoch >= 1`, and returns its value."""
        return int(self._call("POST", "wait", {"until": predicate, "timeout": timeout})["value"])

    def partition(self, name: str) -> Partition:
        return Partition(**_known(Partition, self._find("partitions", name)))

    def group(self, name: str) -> Group:
        return Group(**_known(Group, self._find("groups", name)))

    def _find(self, kind: str, name: str) -> Mapping[str, Any]:
        known: dict[str, Mapping[str, Any]] = self._call("GET", "state")[kind]
        if name not in known:
            raise TrialError(f"{name!r} is not among the {kind}: {', '.join(known) or 'there are none'}")
        return known[name]

    def _hit(self, word: str, node: str, key: str, length: str | None) -> list[str]:
        arguments = {"node": node} if length is None else {"node": node, key: length}
        nodes = [name for fault in self.step({word: arguments}) for name in fault.nodes]
        if not nodes:
            raise TrialError(f"no node is {node} now")
        return nodes

    def _call(self, method: str, path: str, body: Mapping[str, object] | None = None) -> Any:
        # Unlike urllib, this uses no proxy from the environment.
        connection = http.client.HTTPConnection(self._control.netloc)
        try:
            connection.request(method, f"{self._control.path}/{path}", None if body is None else json.dumps(body))
            response = connection.getresponse()
            answer = json.load(response)
        except OSError as error:
            raise TrialError(f"the cluster does not answer: {error}") from error
        finally:
            connection.close()
        if response.status != http.HTTPStatus.OK:
            raise TrialError(answer["error"])
        return answer
