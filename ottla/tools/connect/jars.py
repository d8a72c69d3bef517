"""Downloads the jars of Kafka Connect and its connectors once, and caches them per user.

``jars.txt`` lists each jar with its version and SHA-256. Apache Maven downloads them, so that the
mirrors, proxies and credentials in ``~/.m2/settings.xml`` apply. The files are verified against
``jars.txt``, and only a complete set is renamed to where the next start looks for it.
"""

import hashlib
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final, NamedTuple
from xml.sax.saxutils import escape

from ottla.common.config.user_directories import user_directory
from ottla.tools.connect.errors import ConnectError

LOCK: Final = Path(__file__).with_name("jars.txt")
WORKER: Final = "worker"
"""The folder of the jars on the worker's class path; every other folder is a plugin."""

_FETCH_TIMEOUT_S: Final = 1_800.0
"""For some 50 MB: half an hour is a very slow line."""

_POM: Final = """<project xmlns="http://maven.apache.org/POM/4.0.0">
<modelVersion>4.0.0</modelVersion>
<groupId>ottla</groupId><artifactId>connect</artifactId><version>1</version>
<packaging>pom</packaging>
<build><plugins><plugin>
<groupId>org.apache.maven.plugins</groupId><artifactId>maven-dependency-plugin</artifactId>
<configuration><artifactItems>
{items}
</artifactItems></configuration>
</plugin></plugins></build>
</project>
"""


class Jar(NamedTuple):
    """A line of ``jars.txt``."""

    folder: str
    group: str
    artifact: str
    version: str
    sha256: str

    @property
    def file_name(self) -> str:
        """As Maven names it."""
        return f"{self.artifact}-{self.version}.jar"


@dataclass(frozen=True, slots=True)
class InstalledJars:
    """A complete set in a directory."""

    directory: Path

    @property
    def class_path(self) -> str:
        """For ``java -cp``."""
        return f"{self.directory / WORKER}/*"

    @property
    def plugin_path(self) -> Path:
        """For ``plugin.path``: a folder for each plugin."""
        return self.directory / "plugins"


def read_lock(text: str) -> list[Jar]:
    """Return the jars that a lock file names."""
    jars = []
    for line in text.splitlines():
        if line and not line.startswith("#"):
            folder, coordinates, sha256 = line.split()
            group, artifact, version = coordinates.split(":")
            jars.append(Jar(folder, group, artifact, version, sha256))
    return jars


def cache_directory(environment: Mapping[str, str]) -> Path:
    """Return ``$XDG_CACHE_HOME/ottla/connect``, or the same below ``~/.cache``."""
    return user_directory("CACHE", environment) / "connect"


def install_jars(
    cache: Path,
    environment: Mapping[str, str],
    *,
    say: Callable[[str], None],
    lock: Path = LOCK,
    title: str = "Kafka Connect and Debezium",
) -> InstalledJars:
    """Return the jars, fetching them where the cache has none of this version.

    Raises :exc:`ConnectError` if they cannot be had, or are not what they should be.
    """
    content = lock.read_bytes()
    directory = cache / hashlib.sha256(content).hexdigest()[:16]
    if directory.is_dir():
        return InstalledJars(directory)
    jars = read_lock(content.decode())
    maven = shutil.which("mvn", path=environment.get("PATH"))
    if maven is None:
        raise ConnectError(
            f"Apache Maven is needed to download {title}, but mvn was not found; install it "
            f"from https://maven.apache.org, or copy {directory} from a machine that has it"
        )
    say(f"downloading {title} ({len(jars)} jars); they are cached in {cache}")
    try:
        cache.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(prefix="fetching-", dir=cache) as temporary:
            fetched = Path(temporary, "jars")
            _fetch(maven, jars, fetched, environment, title=title)
            check_jars(jars, fetched)
            put_in_place(fetched, directory)
    except OSError as error:
        raise ConnectError(f"cannot store the jars of {title} in {cache}: {error}") from error
    return InstalledJars(directory)


def check_jars(jars: Sequence[Jar], directory: Path) -> None:
    """Raise :exc:`ConnectError` unless each jar is there with the content that the lock names."""
    for jar in jars:
        path = place_of(jar, directory)
        if not path.is_file():
            raise ConnectError(f"Maven did not download {jar.file_name}; retry")
        with path.open("rb") as file:
            found = hashlib.file_digest(file, "sha256").hexdigest()
        if found != jar.sha256:
            raise ConnectError(
                f"{jar.file_name} does not match the released file: its SHA-256 is {found}, not "
                f"{jar.sha256}; remove it from ~/.m2/repository, and check where your Maven mirror "
                "gets it from"
            )


def place_of(jar: Jar, directory: Path) -> Path:
    """Return where a jar is in a set."""
    return _folder_of(jar, directory) / jar.file_name


def _folder_of(jar: Jar, directory: Path) -> Path:
    return directory / (jar.folder if jar.folder == WORKER else f"plugins/{jar.folder}")


def _fetch(
    maven: str, jars: Sequence[Jar], directory: Path, environment: Mapping[str, str], *, title: str
) -> None:
    items = "\n".join(
        f"<artifactItem><groupId>{jar.group}</groupId><artifactId>{jar.artifact}</artifactId>"
        f"<version>{jar.version}</version>"
        f"<outputDirectory>{escape(str(_folder_of(jar, directory)))}</outputDirectory>"
        "</artifactItem>"
        for jar in jars
    )
    pom = directory.with_name("pom.xml")
    pom.write_text(_POM.format(items=items))
    try:
        done = subprocess.run(  # noqa: S603 -- the user's own Maven
            [maven, "-B", "-q", "-f", str(pom), "dependency:copy"],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            env=dict(environment),
            timeout=_FETCH_TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired as error:
        raise ConnectError("Maven did not finish within half an hour; retry") from error
    if done.returncode:
        raise ConnectError(
            f"Maven could not download {title}: {_complaint(done.stdout + done.stderr)}; "
            "retry, or check the mirrors and proxies in ~/.m2/settings.xml"
        )


def _complaint(output: str) -> str:
    """Return the first error that Maven reports, in one line."""
    plain = re.sub(r"\x1b\[[0-9;]*m", "", output)
    errors = re.findall(r"^\[ERROR\] (.*\S)", plain, re.MULTILINE)
    said = errors or plain.split("\n") or [""]
    return said[0].strip() or "no reason was given"


def put_in_place(fetched: Path, directory: Path) -> None:
    """Give a complete directory its final name, unless another process has done so."""
    try:
        os.rename(fetched, directory)  # noqa: PTH104 -- an error means that another start was first
    except OSError:
        if not directory.is_dir():
            raise
