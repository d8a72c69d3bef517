"""Asks one checkout of Ottla. As a program, it answers the pickled calls on its standard input."""

import pickle
import sys
import time

from ottla import tables


def answer(bootstrap, query, is_typed):
    """Return the table, the failure or the crash, and the seconds of CPU."""
    started = time.process_time()
    try:
        result = {"table": tables.sql(query, typed=is_typed, bootstrap_servers=bootstrap)}
    except tables.TableError as error:
        result = {"failure": str(error)}
    except Exception as error:  # noqa: BLE001
        result = {"crash": repr(error)}
    result["cpu_s"] = time.process_time() - started
    return result


if __name__ == "__main__":
    while sys.stdin.buffer.peek(1):
        pickle.dump(answer(*pickle.load(sys.stdin.buffer)), sys.stdout.buffer)
        sys.stdout.buffer.flush()
