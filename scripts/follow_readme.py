"""Follows the README of a clone word for word, with an empty home directory and the default ports.

Its first command starts the cluster. The Python program and the commands of ``ottla`` then run as
in a second terminal, and a comment ``# prints: TEXT`` is compared with its line's output. The last
block installs Ottla elsewhere. The gate runs ``make test``, and ``make containers`` runs Compose.
"""

import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

PORTS = [first + broker for first in (7092, 8081, 8092, 9092) for broker in range(3)]
NOT_RUN = 77
TIMEOUT_S = 900


def main() -> int:
    """Return the exit status; a command that fails raises."""
    os.chdir(sys.argv[1])
    readme = Path("README.md").read_text()
    first, commands, _compose, install = re.findall(r"(?s)```sh\n(.*?)```", readme)
    (program,) = re.findall(r"(?s)```python\n(.*?)```", readme)
    (activate,) = re.findall(r"In a second terminal, after `(.*?)`", readme)
    with tempfile.TemporaryDirectory() as home:
        become_newcomer(home)
        if taken := [port for port in PORTS if not is_free(port)]:
            print(f"not run: the README needs the ports {taken}, which are in use")
            return NOT_RUN
        with cluster(first.splitlines()[0]) as greeting:
            assert re.search(r"(?m)^Ottla \S+: 3 brokers are ready", greeting), greeting
            run(f"{activate}\npython - <<'END'\n{program}END")
            for line in commands.splitlines():
                run(f"{activate}\n{line}")
            urls = dict(re.findall(r"(?m)^(Open|POST|Use) +(\S+)", greeting))
            assert "<html" in run(f"curl -fsS {urls['Open']}")
            assert '"offset"' in run(
                f"curl -fsS -d 1 -H content-type:application/json {urls['POST']}"
            )
            assert run(f"curl -fsS {urls['Use']}/subjects").strip() == "[]"
            run(f"{install}ottla sql 'select count(*) from orders'  # prints: 1")
            run(f"{install}python -P -c 'import obstore, ottla.celery'")
    print("the README, word for word: works")
    return 0


def become_newcomer(home: str) -> None:
    """Drop all settings of Ottla, but keep pip's configuration and cache."""
    for name in [each for each in os.environ if each.startswith(("OTTLA_", "XDG_DATA_", "PYTHON"))]:
        del os.environ[name]
    os.environ.setdefault("XDG_CONFIG_HOME", str(Path.home() / ".config"))
    os.environ.setdefault("XDG_CACHE_HOME", str(Path.home() / ".cache"))
    os.environ.update(HOME=home, PATH=f"{Path(sys.executable).parent}:{os.environ['PATH']}")


def is_free(port: int) -> bool:
    """Return whether a broker could listen on the port."""
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True


def run(script: str) -> str:
    """Run commands, check what their comments promise, and return their output."""
    output = subprocess.check_output(
        ["bash", "-eo", "pipefail", "-c", script],
        stdin=subprocess.DEVNULL,
        text=True,
        timeout=TIMEOUT_S,
    )
    for promised in re.findall(r"# prints: (.*)", script):
        assert promised in output.splitlines(), (script, output)
    return output


@contextmanager
def cluster(script: str) -> Iterator[str]:
    """Give the output up to the end of the greeting; afterwards, press Ctrl-C."""
    up = subprocess.Popen(
        ["bash", "-ec", script],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        start_new_session=True,
    )
    assert up.stdout is not None
    try:
        output = ""
        while "Stop  Ctrl-C" not in output:
            line = up.stdout.readline()
            assert line, output
            output += line
        yield output
    finally:
        os.killpg(up.pid, signal.SIGINT)
        log, _ = up.communicate(timeout=TIMEOUT_S)
    # make ends by the signal, and prints a line with *** if its command has failed.
    assert up.returncode == -signal.SIGINT, log
    assert "***" not in log, log


if __name__ == "__main__":
    sys.exit(main())
