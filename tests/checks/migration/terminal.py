"""Types the commands of docs/migration.md into a shell, with real addresses for its examples."""

import json
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

from ottla.testing.broker_process import free_port
from tests.checks.migration.applications import PATIENCE_S, eventually
from tests.checks.migration.source import PASSWORD, STORE_PASSWORD
from tests.support.repository import ROOT

PAGE = (ROOT / "docs" / "migration.md").read_text()


def blocks(language):
    return re.findall(rf"```{language}\n(.*?)```", PAGE, re.DOTALL)


def commands():
    return [line.split("  #")[0].strip() for block in blocks("sh") for line in block.splitlines()]


def on_page(words):
    """Return the page's first command that ends with these words, or else the first with them."""
    found = [command for command in commands() if words in command]
    return next((command for command in found if command.endswith(words)), found[0])


def login_of(user):
    """Return the page's file of settings, for a user of the source."""
    (settings,) = blocks("properties")
    filled = settings.replace("STORE_PASSWORD", STORE_PASSWORD).replace("PASSWORD", PASSWORD)
    return filled.replace('username="mirror"', f'username="{user}"')


class Terminal:
    """Its directory keeps a ``transcript`` of all commands and their output."""

    def __init__(self, directory, source, environment, registry="", ottla=None):
        self.transcript = directory / "transcript"
        self._directory = directory
        self._examples = {
            "kafka.example:9092": source.bootstrap,
            "ottla.example:9092": ottla.bootstrap if ottla else "",
            "https://registry.example:8081": registry,
        }
        path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
        self._environment = {**os.environ, "PATH": path, **environment}
        self._exports = []
        self._started = []

    def write(self, name, text):
        (self._directory / name).write_text(text)

    def log_in_to_source(self):
        """Write the page's file of settings, and name it as the page does."""
        self.write("source.properties", login_of("mirror"))
        self._exports.append(on_page("export OTTLA_SOURCE_CONFIG"))

    def run(self, command, status=0):
        """Return standard output, or with another status than 0, standard error too.

        ``status=None`` accepts any exit status.
        """
        with self._launch(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            try:
                output, errors = process.communicate(timeout=2 * PATIENCE_S)
            finally:
                process.kill()
        self._note(output + errors)
        assert status in {None, process.returncode}, output + errors
        return output + errors if status else output

    def start(self, command):
        with self.transcript.open("a") as output:
            self._started.append(self._launch(command, stdout=output, stderr=output))
        return self._started[-1]

    def start_worker(self, command):
        """Run ``ottla connect up`` on a free port, and direct later commands to it."""
        port = free_port()
        self._environment["OTTLA_CONNECT_WORKER"] = f"http://127.0.0.1:{port}"
        self._environment["XDG_DATA_HOME"] = str(self._directory)
        self._environment["JAVA_TOOL_OPTIONS"] = "-XX:+UseSerialGC -XX:TieredStopAtLevel=1"
        self.wait_for_output(self.start(f"{command} --port {port}"), "Kafka Connect is ready")

    def wait_for_output(self, process, words):
        """Wait until the transcript has these words of a process that keeps running."""

        def has_words():
            assert process.poll() is None, self.transcript.read_text()
            return words in self.transcript.read_text()

        eventually(has_words, self.transcript.read_text)

    def status(self):
        return json.loads(self.run("ottla mirror status --json", status=None))

    def wait_for_group(self, group, state):
        def states():
            return {each["group"]: each["state"] for each in self.status()["groups"]}

        eventually(lambda: states().get(group) == state, states)

    def close(self):
        for process in self._started:
            process.send_signal(signal.SIGTERM)
            try:
                process.wait(PATIENCE_S)
            finally:
                process.kill()

    def _launch(self, command, **streams):
        for example, real in self._examples.items():
            command = command.replace(example, real)
        self._note(f"{time.strftime('%T')} $ {command}\n")
        script = ["sh", "-c", "\n".join([*self._exports, f"exec {command}"])]
        where = {"cwd": self._directory, "env": self._environment}
        return subprocess.Popen(script, stdin=subprocess.DEVNULL, text=True, **where, **streams)

    def _note(self, text):
        with self.transcript.open("a") as file:
            file.write(text)
