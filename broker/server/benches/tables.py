"""Prints the figures of benchmarks as Markdown, which `cargo xtask figures` copies into docs/PERFORMANCE.md."""

from collections.abc import Mapping, Sequence


def cell(figure: float | None) -> str:
    return "" if figure is None else f"{figure:,.0f}" if figure >= 100 else f"{figure:.2f}"


def print_table(rows: Mapping[str, Sequence[float | None]], columns: str = "ours | Apache Kafka 4.3.1") -> None:
    """Each row has two figures, and gets their ratio. `None` leaves a cell empty."""
    print(f"| what | {columns} | ratio |\n|---|--:|--:|--:|")
    for what, (first, second) in rows.items():
        ratio = first / second if first is not None and second else None
        print(f"| {what} | {cell(first)} | {cell(second)} | {cell(ratio)} |")
