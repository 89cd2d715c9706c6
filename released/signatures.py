"""Writes Rust that compiles only as long as a public signature keeps its `BTreeMap` and `BTreeSet`.

scenarios/tests/released/paths.rs has the imports and the function `any` that these lines need.
"""

import json
import re
from collections.abc import Iterator
from typing import Any

# An item or a type in the JSON of rustdoc.
Item = dict[str, Any]


def has_tree(part: Item | None) -> bool:
    return bool(re.search(r'BTree(Map|Set)"', json.dumps(part)))


def outline(type_: Item) -> str:
    """The type with `_` for each part that has no B-tree."""
    match type_:
        case _ if not has_tree(type_):
            return "_"
        case {"borrowed_ref": {"type": inner, "is_mutable": is_mutable}}:
            return ("&mut " if is_mutable else "&") + outline(inner)
        case {"slice": inner}:
            return f"[{outline(inner)}]"
        case {"tuple": parts}:
            return f"({', '.join(map(outline, parts))})"
        case {"resolved_path": {"path": path, "args": {"angle_bracketed": {"args": arguments}}}}:
            return f"{path}<{', '.join(map(outline, arguments))}>"
        case {"type": inner}:
            return outline(inner)
    raise ValueError(f"cannot write this type: {type_}")


def pins(path: str, item: Item) -> Iterator[str]:
    """One line if the item has a B-tree. For a field, `path` is that of its struct or variant."""
    match item["inner"]:
        case inner if not has_tree(inner):
            return
        case {"struct_field": type_}:
            body = f"if let &{path} {{ {item['name']}: ref it, .. }} = any() {{ let _: {outline(type_)} = *it; }}"
        case {"type_alias": {"type": type_}}:
            body = f"let _: {outline(type_)} = any::<{path}>();"
        case {"function": {"sig": signature, "header": header}}:
            arguments = ", ".join(f"any::<{outline(type_)}>()" for _, type_ in signature["inputs"])
            call = f"let _: {outline(signature['output'])} = {path}({arguments})"
            body = f"_ = async {{ {call}.await; }};" if header["is_async"] else f"{call};"
        case _:
            raise ValueError(f"cannot pin the type of {path}")
    yield f"const _: fn() = || {{ {body} }};"
