"""Shared by the Python programs: reporting a cell, and the values that all rows send."""
import traceback
from collections.abc import Callable


def cell(name: str, body: Callable[[], object]) -> None:
    try:
        body()
        print(name, "pass", "", sep="\t", flush=True)
    except Exception as e:
        where = traceback.extract_tb(e.__traceback__)[-1]
        why = " ".join(f"{type(e).__name__}: {e} (line {where.lineno} of {where.name})".split())
        print(name, "fail", why, sep="\t", flush=True)


def check(ok: object, why: str) -> None:
    if not ok:
        raise AssertionError(why)


def text(value: bytes | None) -> str:
    assert value is not None, "a record has no value"
    return value.decode()


def numbered(start: int, end: int) -> list[str]:
    return [f"value-{i}" for i in range(start, end)]


def large() -> list[str]:
    return [f"{i:08d}" * 128 for i in range(100)]


def same(got: list[tuple[int | None, str]], partitions: int, want: list[str]) -> None:
    """got are pairs of partition and value; each partition must have its values in order."""
    for p in range(partitions):
        values = [v for q, v in got if q == p]
        check(values == want[p::partitions], f"partition {p}: {len(values)} values that are not the {len(want[p::partitions])} sent")
