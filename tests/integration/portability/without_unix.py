"""Importing this removes from a process what Python lacks on Windows."""

import asyncio
import concurrent.futures.thread  # noqa: F401 -- these choose by the platform's name, so they go first
import mmap
import os
import select
import signal
import socket
import subprocess
import sys
import time
from functools import partial

MODULES = "fcntl grp pty pwd resource setproctitle syslog termios tty uvloop"
ATTRIBUTES = {
    os: """fork register_at_fork getuid geteuid getgid chown fchown fchmod killpg setsid pread
    preadv pwrite pwritev writev fdatasync statvfs sysconf sysconf_names confstr_names
    sched_getaffinity getloadavg memfd_create O_CLOEXEC O_DIRECTORY""",
    signal: "SIGHUP SIGQUIT SIGKILL SIGCHLD SIGPIPE SIGALRM SIGUSR1 SIGPROF alarm pthread_sigmask",
    select: "poll epoll",
    socket: "AF_UNIX MSG_DONTWAIT MSG_NOSIGNAL SO_REUSEPORT TCP_USER_TIMEOUT send_fds recv_fds",
    mmap: "MAP_PRIVATE MAP_ANONYMOUS",
    time: "clock_gettime tzset",
}


class PopenWithoutDescriptors(subprocess.Popen):
    def __init__(self, *arguments, **options):
        assert not options.get("pass_fds"), "Windows cannot pass descriptors"
        super().__init__(*arguments, **options)


socket.socketpair = partial(socket.socketpair, socket.AF_UNIX)  # Windows has a substitute
sys.modules.update(dict.fromkeys(MODULES.split()))
for module, names in ATTRIBUTES.items():
    for name in names.split():
        vars(module).pop(name, None)
os.process_cpu_count = os.cpu_count  # as wherever sched_getaffinity is missing
subprocess.Popen = PopenWithoutDescriptors
del asyncio.SelectorEventLoop.add_signal_handler, asyncio.SelectorEventLoop.remove_signal_handler
