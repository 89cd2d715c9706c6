#!/usr/bin/env python3
"""Writes Rust files that name each public item of a release: `released/public_paths.py COMMIT`.

They compile only as long as its modules, types, variants, fields, functions and methods exist.
"""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
# An item in the JSON of rustdoc.
Item = dict[str, Any]


def is_generic(inner: Item) -> bool:
    """Such a type or method cannot be named without its arguments."""
    return any("lifetime" not in parameter["kind"] for parameter in inner["generics"]["params"])


class Crate:
    def __init__(self, file: Path) -> None:
        document = json.loads(file.read_text())
        self.index: dict[str, Item] = document["index"]
        self.root = self.index[str(document["root"])]

    def items(self, ids: list[int | None]) -> list[Item]:
        return [self.index[str(one)] for one in ids if str(one) in self.index]

    def exports(self, module: Item) -> Iterator[tuple[str, Item]]:
        """Each name with what it stands for. That is empty for an item of another crate."""
        for item in self.items(module["items"]):
            use = item["inner"].get("use")
            target = self.index.get(str(use["id"]), {"inner": {}})["inner"] if use else item["inner"]
            if not use or not use["is_glob"]:
                yield use["name"] if use else item["name"], target
            elif "module" in target:
                yield from self.exports(target["module"])

    def members(self, inner: Item) -> Iterator[str]:
        """The statements that name the variants, fields, methods and constants of the type `T`."""
        if variants := self.items(inner.get("variants", [])):
            yield "use T::{" + ", ".join(f"{one['name']} as _" for one in variants) + "};"
        if is_generic(inner):
            return

        shape = inner["kind"] if isinstance(inner.get("kind"), dict) else {}
        if fields := self.items(shape.get("tuple") or shape.get("plain", {}).get("fields", [])):
            yield "_ = |T { " + "".join(f"{one['name']}: _, " for one in fields) + ".. }: &T| ();"

        blocks = [one["inner"]["impl"] for one in self.items(inner["impls"])]
        for one in (one for block in blocks if not block["trait"] for one in self.items(block["items"])):
            if "function" not in one["inner"] or not is_generic(one["inner"]["function"]):
                yield f"_ = T::{one['name']};"

    def lines(self, path: str, module: Item) -> Iterator[str]:
        exports = sorted(self.exports(module), key=lambda export: export[0])
        yield f"use {path}::{{" + ", ".join(f"{name} as _" for name, _ in exports) + "};"
        for name, target in exports:
            inner = target.get("struct") or target.get("enum")
            if inner and (members := " ".join(self.members(inner))):
                yield f"const _: fn() = || {{ use {path}::{name} as T; {members} }};"
            if "module" in target:
                yield from self.lines(f"{path}::{name}", target["module"])


def freeze_paths(commit: str) -> None:
    out = HERE / commit / "paths"
    out.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as source:
        archive = subprocess.check_output(["git", "archive", commit], cwd=HERE.parent)
        subprocess.run(["tar", "-x"], input=archive, cwd=source, check=True)

        # The JSON of rustdoc is not stable yet, but rust-toolchain.toml pins its version.
        flags = {"RUSTC_BOOTSTRAP": "1", "RUSTDOCFLAGS": "--cfg madsim -Zunstable-options --output-format json"}
        document = ["cargo", "doc", "--quiet", "--workspace", "--lib", "--no-deps", "--target-dir", "target"]
        subprocess.run(document, cwd=source, env=os.environ | flags, check=True)

        for crate in map(Crate, Path(source, "target/doc").glob("*.json")):
            name = crate.root["name"]
            # Their items are promised only under the paths of `scenarios` and `broker_server`.
            if not name.startswith("scenarios_") and name not in ("broker_node", "shared_features"):
                (out / f"{name}.rs").write_text("\n".join(crate.lines(name, crate.root["inner"]["module"])) + "\n")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    freeze_paths(sys.argv[1])
