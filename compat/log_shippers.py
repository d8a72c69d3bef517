"""Shippers with the settings that the page on them advises, for the files and brokers of a test.

Each function returns the command that sends ``access.log`` in a directory to a topic. What the
shipper keeps is in that directory, too.
"""

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from compat.installation import ROOT, ensure

SETTINGS: Final = ROOT / "examples" / "logs"
_BROKERS: Final = "127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094"

Command = Sequence[str | Path]


def rsyslog(directory: Path, kafka: str, topic: str = "requests") -> Command:
    """Return the command of rsyslog, which reports to ``rsyslog.log``."""
    root = ensure("rsyslog")
    (libraries,) = root.glob("usr/lib/*-linux-gnu")
    (directory / "spool").mkdir()
    own = {"/var/spool/rsyslog": str(directory / "spool"), _list(_BROKERS): _list(kafka)}
    settings = _settings("rsyslog.conf", directory, topic, own)
    with settings.open("a") as file:
        file.write(f'action(type="omfile" file="{directory}/rsyslog.log")\n')
    return (
        *("env", f"LD_LIBRARY_PATH={libraries}", root / "usr/sbin/rsyslogd", "-n"),
        *("-i", directory / "rsyslog.pid", "-f", settings, "-M", libraries / "rsyslog"),
    )


def syslog_ng(directory: Path, kafka: str, topic: str) -> Command:
    """Return the command of syslog-ng."""
    root = ensure("syslog-ng")
    own = root / "usr/lib/syslog-ng"
    (module,) = own.glob("*/libkafka.so")
    libraries = ":".join(map(str, (own, *root.glob("**/lib/*-linux-gnu"))))
    settings = _settings("syslog-ng.conf", directory, topic, {_BROKERS: kafka})
    settings.write_text(f"@version: {module.parent.name}\n{settings.read_text()}")
    return (
        *("env", f"LD_LIBRARY_PATH={libraries}", root / "usr/sbin/syslog-ng", "-Fe", "--no-caps"),
        *("-f", settings, "--module-path", module.parent, "-R", directory / "persist"),
        *("-p", directory / "pid", "-c", directory / "control"),
    )


def otelcol(directory: Path, kafka: str, topic: str) -> Command:
    """Return the command of the OpenTelemetry Collector."""
    own = {"/var/lib/otelcol-contrib": str(directory / "spool"), _list(_BROKERS): _list(kafka)}
    settings = _settings("otelcol.yaml", directory, topic, own)
    gate = "--feature-gates=stanza.synchronousLogEmitter"
    return (ensure("otelcol") / "otelcol", gate, "--config", settings)


def _list(brokers: str) -> str:
    return json.dumps(brokers.split(","))


def _settings(name: str, directory: Path, topic: str, own: Mapping[str, str]) -> Path:
    text = (SETTINGS / name).read_text()
    replaced = {"/var/log/nginx": str(directory), '"requests"': json.dumps(topic), **own}
    for old, new in replaced.items():
        assert old in text, f"{name} has no {old}"
        text = text.replace(old, new)
    path = directory / name
    path.write_text(text)
    return path
