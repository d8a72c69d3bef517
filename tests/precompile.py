"""Fills the caches of a clean clone once, on all cores, before ``make test`` starts its workers.

Every worker collects all tests. Without this step each would rewrite the assertions of every test
module and build Hypothesis's Unicode tables itself, which takes longer than the collection.
pytest has no public interface for its cache; constraints.txt pins the version that this uses.
"""

import sys
import warnings
from concurrent.futures import ProcessPoolExecutor
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

from _pytest.assertion import rewrite


def compile_module(path):
    cached = rewrite.get_cache_dir(path) / f"{path.stem}{rewrite.PYC_TAIL}"
    if rewrite._read_pyc(path, cached) is not None or not rewrite.try_makedirs(cached.parent):
        return
    # A module with an error or a warning stays uncached, so that pytest reports it.
    with suppress(SyntaxError, Warning), warnings.catch_warnings(action="error"):
        source_hash, code = rewrite._rewrite_test(path, None)
        rewrite._write_pyc(SimpleNamespace(trace=sys.stderr.write), code, source_hash, cached)


def build_unicode_tables():
    from hypothesis import strategies  # noqa: PLC0415 -- one process needs it

    strategies.text().validate()


if __name__ == "__main__":
    with ProcessPoolExecutor() as pool:
        tables = pool.submit(build_unicode_tables)
        modules = Path(__file__).resolve().parent.rglob("test_*.py")
        list(pool.map(compile_module, modules, chunksize=16))
        tables.result()
