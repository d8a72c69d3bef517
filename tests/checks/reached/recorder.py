"""Marks the executed lines of the package in a file that all processes map into memory.

coverage.py saves its data when a process exits, which a broker does not do under ``kill -9``, and
it slows the start of each process. Here a line costs one call per process, and nothing needs to be
saved. The module is copied into the environments, where a ``.pth`` file imports it.
"""

import marshal
import mmap
import sys


def record(directory):
    monitoring = sys.monitoring
    tool, events, disable = monitoring.COVERAGE_ID, monitoring.events, monitoring.DISABLE
    if monitoring.get_tool(tool):  # a virtual environment runs its .pth files twice
        return
    try:
        with open(f"{directory}/index", "rb") as index, open(f"{directory}/marks", "r+b") as file:  # noqa: PTH123 - importing pathlib would slow every process
            starts = marshal.load(index)
            marks = mmap.mmap(file.fileno(), 0, trackfd=False)
    except PermissionError:  # a test has changed to another user
        return

    def on_start(code, _offset):
        if code.co_filename in starts:
            monitoring.set_local_events(tool, code, events.LINE)
        return disable

    def on_line(code, line):
        marks[starts[code.co_filename] + line] = 1
        return disable

    monitoring.use_tool_id(tool, "reached")
    monitoring.register_callback(tool, events.PY_START, on_start)
    monitoring.register_callback(tool, events.LINE, on_line)
    monitoring.set_events(tool, events.PY_START)
