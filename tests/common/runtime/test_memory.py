"""A process that keeps what it freed does not pay for the same pages again and again."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from ottla.common.runtime.memory import keep_freed_memory, memory_limit_bytes

FAULTS_OF_A_HUNDRED_BUFFERS = """
import resource
from ottla.common.runtime.memory import keep_freed_memory
assert keep_freed_memory()
def faults():
    return resource.getrusage(resource.RUSAGE_SELF).ru_minflt
bytes(bytearray(4 << 20))
before = faults()
for _ in range(100):
    bytes(bytearray(4 << 20))
print(faults() - before)
"""


@pytest.mark.skipif("CS_GNU_LIBC_VERSION" not in os.confstr_names, reason="is about glibc")
def test_a_buffer_that_was_freed_is_used_again_without_page_faults() -> None:
    output = subprocess.run(
        [sys.executable, "-c", FAULTS_OF_A_HUNDRED_BUFFERS],
        check=True,
        capture_output=True,
        text=True,
    ).stdout

    pages = 100 * 2 * (4 << 20) // 4096
    assert int(output) < pages / 100


KEPT_AFTER_A_BUFFER_IN_EACH_THREAD = """
import threading
from ottla.common.runtime.memory import keep_freed_memory, memory_used_bytes, return_freed_memory
assert keep_freed_memory()
used, ended = threading.Semaphore(0), threading.Event()
def use():
    b"x" * size_bytes
    used.release()
    ended.wait()
size_bytes, before = 2 << 20, memory_used_bytes()
for _ in range(7):
    threading.Thread(target=use).start()
    used.acquire()
return_freed_memory()
print((memory_used_bytes() - before) / size_bytes)
ended.set()
"""


@pytest.mark.skipif("CS_GNU_LIBC_VERSION" not in os.confstr_names, reason="is about glibc")
def test_threads_do_not_keep_the_memory_that_they_have_freed():
    kept = subprocess.check_output([sys.executable, "-c", KEPT_AFTER_A_BUFFER_IN_EACH_THREAD])

    assert float(kept) < 0.5


class Musl:
    """The C library of Alpine, as far as it matters: it has no ``mallopt``."""


def test_library_without_the_function_is_left_alone() -> None:
    assert not keep_freed_memory(Musl())


def test_memory_is_limited_by_the_group_of_the_process_and_those_around_it(tmp_path: Path) -> None:
    membership = tmp_path / "cgroup"
    membership.write_text("0::/system.slice/ottla.service\n")
    groups = tmp_path / "groups"
    (groups / "system.slice" / "ottla.service").mkdir(parents=True)
    of_machine = memory_limit_bytes(membership=membership, groups=groups)

    (groups / "system.slice" / "ottla.service" / "memory.max").write_text("max\n")
    (groups / "system.slice" / "memory.max").write_text("1000000\n")

    assert of_machine > 1_000_000
    assert memory_limit_bytes(membership=membership, groups=groups) == 1_000_000
