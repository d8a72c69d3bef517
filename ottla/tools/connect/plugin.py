"""Builds Ottla's plugin for Kafka Connect from ``plugin_source``, once per version.

The plugin wraps Debezium and MirrorMaker: it checks and watches their sources, and converts the
values that Debezium would change. It is Java because it runs inside the worker, with the
connector's drivers, secrets and network. Kafka Connect isolates each plugin folder, so the result
is a folder with both Debezium's jars and ours.
"""

import hashlib
import os
import shutil
import subprocess
import tempfile
import zipfile
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

from ottla.common.runtime.process_clock import run_program
from ottla.tools.connect.errors import ConnectError
from ottla.tools.connect.jars import WORKER, InstalledJars, install_jars, put_in_place
from ottla.tools.connect.java import JAVA_VERSION_MIN

PACKAGE: Final = "ottla.connect"
"""The Java package of the plugin's classes."""

SOURCES: Final = Path(__file__).with_name("plugin_source")
COMPILER_LOCK: Final = Path(__file__).with_name("compiler.txt")

_SERVICES: Final = {
    "org.apache.kafka.connect.source.SourceConnector": ("PostgresSource", "MirrorSource"),
    "org.apache.kafka.connect.sink.SinkConnector": ("Loader",),
    "org.apache.kafka.connect.rest.ConnectRestExtension": ("Routes",),
    "org.apache.kafka.connect.storage.Converter": ("SortedJsonConverter",),
}
_LIBRARIES: Final = (
    "connect-",
    "jackson-",
    "kafka-clients-",
    "slf4j-api-",
    "jakarta.ws.rs-api-",
    "jakarta.inject",
)
"""The worker's jars that the sources need; reading all of them doubles the time to compile."""

_COMPILE_TIMEOUT_S: Final = 300.0
"""Compiling takes five seconds on an idle machine."""


def plugin_directory(jars: InstalledJars) -> Path:
    """Return the entry of ``plugin.path`` that holds this version of the plugin."""
    digest = hashlib.sha256()
    for source in sorted(SOURCES.glob("*.java")):
        digest.update(source.read_bytes())
    return jars.directory.with_name(f"{jars.directory.name}-plugin-{digest.hexdigest()[:16]}")


def build_plugin(
    java: str, jars: InstalledJars, environment: Mapping[str, str], *, say: Callable[[str], None]
) -> None:
    """Fill :func:`plugin_directory` unless it exists. Raises :exc:`ConnectError`."""
    directory = plugin_directory(jars)
    if directory.is_dir():
        return
    debezium = sorted(jars.plugin_path.glob("*/*.jar"))
    worker = [jar for jar in (jars.directory / WORKER).iterdir() if jar.name.startswith(_LIBRARIES)]
    compiler = _compiler(java, directory.parent, environment, say)
    try:
        with tempfile.TemporaryDirectory(prefix="building-", dir=directory.parent) as temporary:
            classes, folder = Path(temporary, "classes"), Path(temporary, "plugins", "ottla")
            folder.mkdir(parents=True)
            class_path = os.pathsep.join(map(str, (*worker, *debezium)))
            options = ("-proc:none", "-nowarn", "-cp", class_path, "-d", str(classes))
            _run([*compiler, *options, *map(str, SOURCES.glob("*.java"))], environment)
            _write_jar(folder / "ottla.jar", classes)
            for jar in debezium:
                shutil.copy(jar, folder)
            put_in_place(folder.parent, directory)
    except OSError as error:
        raise ConnectError(
            f"cannot build Ottla's plugin in {directory.parent}: {error}; set XDG_CACHE_HOME to a "
            "writable directory"
        ) from error


def _compiler(
    java: str, cache: Path, environment: Mapping[str, str], say: Callable[[str], None]
) -> list[str]:
    """Return the command of Java's own compiler or, if it has none, of Eclipse's."""
    start = [java, "-XX:TieredStopAtLevel=1"]
    level = ["-source", str(JAVA_VERSION_MIN), "-target", str(JAVA_VERSION_MIN)]
    if "jdk.compiler@" in _run([java, "--list-modules"], environment):
        return [*start, "-m", "jdk.compiler/com.sun.tools.javac.Main", *level]
    ecj = install_jars(cache, environment, say=say, lock=COMPILER_LOCK, title="a Java compiler")
    return [*start, "-cp", ecj.class_path, "org.eclipse.jdt.internal.compiler.batch.Main", *level]


def _run(command: Sequence[str], environment: Mapping[str, str]) -> str:
    try:
        done = run_program(command, environment, timeout_s=_COMPILE_TIMEOUT_S)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise ConnectError(f"cannot compile Ottla's plugin: {error}") from error
    if done.returncode:
        output = " ".join((done.stderr + done.stdout).split())[:500]
        raise ConnectError(
            f"{command[0]} cannot compile Ottla's plugin: {output}; set JAVA_HOME to another Java"
        )
    return done.stdout


def _write_jar(path: Path, classes: Path) -> None:
    with zipfile.ZipFile(path, "w") as jar:
        for file in sorted(classes.rglob("*.class")):
            jar.write(file, file.relative_to(classes))
        for service, names in _SERVICES.items():
            lines = "".join(f"{PACKAGE}.{name}\n" for name in names)
            jar.writestr(f"META-INF/services/{service}", lines)
