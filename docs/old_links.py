"""Keeps the links of released sites working.

released-links.txt lists each page that was released, with the anchors of its headings. Each of those must exist, or have a line in
redirects.txt. At a release, build the site and run this file, which adds the site's links to the list.
"""

import json
import os
import re
from pathlib import Path

DOCS = Path(__file__).resolve().parent
RELEASED = DOCS / "released-links.txt"
REDIRECTS = DOCS / "redirects.txt"
HEADER = "# Each released page of the site, and its anchors. `python3 docs/old_links.py` adds those of target/site. Never remove one.\n"


def rows(table: Path) -> list[list[str]]:
    return [line.split() for line in table.read_text().splitlines() if line.strip() and not line.startswith("#")]


def released() -> set[str]:
    return {link for page, *anchors in rows(RELEASED) for link in [page, *(page + anchor for anchor in anchors)]}


def redirects() -> dict[str, str]:
    if invalid := [row for row in rows(REDIRECTS) if len(row) != 2]:
        raise SystemExit(f"docs/redirects.txt: expected an old and a new link in this line: {' '.join(invalid[0])}")
    return {old: new for old, new in rows(REDIRECTS)}


def links_of(site: Path) -> set[str]:
    """The pages of a built site and their headings, each as a link such as `docs/INSTALL.md#systems`."""
    links = set()
    for source in (site / "src").rglob("*.md"):
        page = source.relative_to(site / "src")
        if page != Path("SUMMARY.md"):
            html = (site / "book" / page.with_suffix(".html")).read_text()
            anchors = re.findall(r'<h[1-6] id="([^"]+)"', html)
            links |= {str(page), *(f"{page}#{anchor}" for anchor in anchors)}
    return links


def redirects_for_mdbook() -> str:
    """The table `output.html.redirect` of book.toml. Its targets are relative, so that the site works below any path."""
    lines = ["[output.html.redirect]"]
    for old, new in redirects().items():
        source = "/" + old.replace(".md", ".html", 1)
        target = os.path.relpath(new, os.path.dirname(old) or ".").replace(".md", ".html", 1)
        lines.append(f"{json.dumps(source)} = {json.dumps(target)}")
    return "\n".join(lines) + "\n"


def problems(site: Path) -> list[str]:
    present, moved = links_of(site), redirects()
    # The redirect of a whole page also covers its anchors.
    lost = [link for link in sorted(released() - present) if link not in moved and link.split("#")[0] not in moved]
    return [
        *(f"{link} was released and is gone; add it to docs/redirects.txt" for link in lost),
        *(f"docs/redirects.txt: {old} exists, so remove its line" for old in moved if old in present),
        *(f"docs/redirects.txt: the target {new} does not exist" for new in moved.values() if new not in present),
    ]


def record(site: Path) -> None:
    links = links_of(site)
    if not links:
        raise SystemExit("Build the site first: python3 xtask/make_site.py")
    anchors: dict[str, list[str]] = {}
    for link in sorted(released() | links):
        page, mark, anchor = link.partition("#")
        anchors.setdefault(page, []).append(mark + anchor)
    RELEASED.write_text(HEADER + "".join(page + " ".join(names) + "\n" for page, names in anchors.items()))


if __name__ == "__main__":
    record(DOCS.parent / "target" / "site")
