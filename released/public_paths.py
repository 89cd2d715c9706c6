#!/usr/bin/env python3
"""Writes Rust files that name each public item of a release: `released/public_paths.py COMMIT`.

They compile only as long as its modules, types, variants, fields, functions and methods exist, and its signatures keep
their B-trees. Lines that an earlier release has are left out.

RUSTDOC_JSON can name a folder with the JSON that rustdoc has written for that commit. Otherwise, it is built.
"""

import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from signatures import Item, pins

HERE = Path(__file__).resolve().parent


def is_generic(inner: Item) -> bool:
    """Such a type or method cannot be named without its arguments."""
    return any("lifetime" not in parameter["kind"] for parameter in inner["generics"]["params"])


class Crate:
    def __init__(self, file: Path, workspace: dict[str, "Crate"]) -> None:
        document = json.loads(file.read_text())
        self.workspace = workspace
        self.index: dict[str, Item] = document["index"]
        self.root = self.index[str(document["root"])]
        # An id holds only within one file. The kind and the path of a definition are the same in all.
        self.definitions = {key: (one["kind"], *one["path"]) for key, one in document["paths"].items()}
        self.defined = {path: self.index[key] for key, path in self.definitions.items() if key in self.index}

    def items(self, ids: list[int | None]) -> list[Item]:
        return [self.index[str(one)] for one in ids if str(one) in self.index]

    def resolve(self, key: str) -> tuple["Crate", Item | None]:
        """The item with this id, and the crate that defines it. `None` if it is hidden."""
        if key in self.index or key not in self.definitions:
            return self, self.index.get(key)
        definition = self.definitions[key]
        if crate := self.workspace.get(definition[1]):
            return crate, crate.defined.get(definition)
        return self, {"inner": {}}

    def exports(self, module: Item) -> Iterator[tuple[str, "Crate", Item]]:
        """Each name with what it stands for. That is empty for an item from outside the workspace."""
        for item in self.items(module["items"]):
            use = item["inner"].get("use")
            crate, target = self.resolve(str(use["id"])) if use else (self, item)
            if not target:
                continue
            if not use or not use["is_glob"]:
                yield use["name"] if use else item["name"], crate, target
            elif "module" in target["inner"]:
                yield from crate.exports(target["inner"]["module"])

    def fields(self, inner: Item) -> list[Item]:
        """The public fields of a struct or a variant."""
        shape: dict[str, Any] = inner["kind"] if isinstance(inner.get("kind"), dict) else {}
        return self.items(shape.get("tuple") or shape.get("plain", shape.get("struct", {})).get("fields", []))

    def associated(self, inner: Item) -> list[Item]:
        """The methods and constants of a type, without those of its traits."""
        blocks = [one["inner"]["impl"] for one in self.items(inner["impls"])]
        return [one for block in blocks if not block["trait"] for one in self.items(block["items"])]

    def members(self, inner: Item) -> Iterator[str]:
        """The statements that name the variants, fields, methods and constants of the type `T`."""
        if variants := self.items(inner.get("variants", [])):
            yield "use T::{" + ", ".join(f"{one['name']} as _" for one in variants) + "};"
        if is_generic(inner):
            return

        if fields := self.fields(inner):
            yield "_ = |T { " + "".join(f"{one['name']}: _, " for one in fields) + ".. }: &T| ();"
        for one in self.associated(inner):
            if "function" not in one["inner"] or not is_generic(one["inner"]["function"]):
                yield f"_ = T::{one['name']};"

    def member_pins(self, path: str, inner: Item) -> Iterator[str]:
        if is_generic(inner):
            path += "::<" + ", ".join("()" for one in inner["generics"]["params"] if "type" in one["kind"]) + ">"
        for one in self.fields(inner):
            yield from pins(path, one)
        for variant in self.items(inner.get("variants", [])):
            for one in self.fields(variant["inner"]["variant"]):
                yield from pins(f"{path}::{variant['name']}", one)
        for one in self.associated(inner):
            yield from pins(f"{path}::{one['name']}", one)

    def lines(self, path: str, module: Item) -> Iterator[str]:
        exports = sorted(self.exports(module), key=lambda export: export[0])
        yield f"use {path}::{{" + ", ".join(f"{name} as _" for name, _, _ in exports) + "};"
        for name, crate, item in exports:
            target = item["inner"]
            if inner := target.get("struct") or target.get("enum"):
                if members := " ".join(crate.members(inner)):
                    yield f"const _: fn() = || {{ use {path}::{name} as T; {members} }};"
                yield from crate.member_pins(f"{path}::{name}", inner)
            elif "module" in target:
                yield from crate.lines(f"{path}::{name}", target["module"])
            else:
                yield from pins(f"{path}::{name}", item)


def document(commit: str, source: str) -> Path:
    """Unpacks the commit into `source`, and returns the folder with the JSON of its crates."""
    archive = subprocess.check_output(["git", "archive", commit], cwd=HERE.parent)
    subprocess.run(["tar", "-x"], input=archive, cwd=source, check=True)

    # The JSON of rustdoc is not stable yet, but rust-toolchain.toml pins its version.
    flags = {"RUSTC_BOOTSTRAP": "1", "RUSTDOCFLAGS": "--cfg madsim -Zunstable-options --output-format json"}
    command = ["cargo", "doc", "--quiet", "--workspace", "--lib", "--no-deps", "--target-dir", "target"]
    subprocess.run(command, cwd=source, env=os.environ | flags, check=True)
    return Path(source, "target/doc")


def freeze_paths(commit: str) -> None:
    out = HERE / commit / "paths"
    out.mkdir(parents=True, exist_ok=True)
    workspace: dict[str, Crate] = {}
    with tempfile.TemporaryDirectory() as source:
        for file in Path(os.environ.get("RUSTDOC_JSON") or document(commit, source)).glob("*.json"):
            workspace[file.stem] = Crate(file, workspace)

    earlier = [file for file in HERE.glob("*/paths/*.rs") if file.parent != out]
    known = {line for file in earlier for line in file.read_text().splitlines()}
    for name, crate in workspace.items():
        # These have no items, or only help our tests.
        if name in ("broker_allocator", "partition_search", "shared_features", "watchdog") or name.endswith("_tests"):
            continue
        # Their items are promised only under the paths of `scenarios` and `broker_server`.
        if name.startswith("scenarios_") or name == "broker_node":
            continue
        if lines := [line for line in crate.lines(name, crate.root["inner"]["module"]) if line not in known]:
            (out / f"{name}.rs").write_text("\n".join(lines) + "\n")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    freeze_paths(sys.argv[1])
