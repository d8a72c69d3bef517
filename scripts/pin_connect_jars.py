"""Pin the jars of ``ottla connect`` in ``ottla/tools/connect/jars.txt``: versions and SHA-256.

For newer versions, change them below and run this. It needs Apache Maven.
"""

import hashlib
import re
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
LOCK = ROOT / "ottla" / "tools" / "connect" / "jars.txt"

KAFKA = "4.4.0"
WANTED = {
    "worker": [
        f"org.apache.kafka:connect-runtime:{KAFKA}",
        f"org.apache.kafka:connect-transforms:{KAFKA}",
        f"org.apache.kafka:connect-json:{KAFKA}",
        f"org.apache.kafka:connect-mirror:{KAFKA}",
        "org.slf4j:slf4j-simple:1.7.36",  # Kafka is built with the API of 1.7
        "at.yawk.lz4:lz4-java:1.17.1",  # newer codecs than those that Kafka depends on
        "org.xerial.snappy:snappy-java:1.1.10.13",
    ],
    "debezium-postgres": ["io.debezium:debezium-connector-postgres:3.8.0.Final"],
}
# A plugin takes these from the worker, so that both speak of the same classes.
OF_THE_WORKER = re.compile(
    r"^(org\.apache\.kafka|org\.slf4j|com\.github\.luben|at\.yawk\.lz4|org\.xerial\.snappy|"
    r"jakarta\.ws\.rs|com\.fasterxml\.jackson\.core|org\.checkerframework):"
)
POM = """<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>
<groupId>ottla</groupId><artifactId>pin</artifactId><version>1</version>
<dependencies>{}</dependencies></project>"""
DEPENDENCY = (
    "<dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version></dependency>"
)


def pinned(folder: str, wanted: list[str]) -> list[str]:
    """Return the lines for a folder: what is wanted and everything that it needs."""
    with tempfile.TemporaryDirectory() as directory:
        pom = Path(directory, "pom.xml")
        pom.write_text(POM.format("".join(DEPENDENCY.format(*each.split(":")) for each in wanted)))
        maven = ["mvn", "-B", "-q", "-f", pom]
        resolved, jars = Path(directory, "resolved.txt"), Path(directory, "jars")
        goal = ["dependency:list", "-DincludeScope=runtime", f"-DoutputFile={resolved}"]
        subprocess.run([*maven, *goal], check=True)
        goal = [
            "dependency:copy-dependencies",
            "-DincludeScope=runtime",
            f"-DoutputDirectory={jars}",
        ]
        subprocess.run([*maven, *goal], check=True)
        lines = []
        for group, artifact, version in re.findall(
            r"([\w.-]+):([\w.-]+):jar:([\w.-]+):", resolved.read_text()
        ):
            if folder != "worker" and OF_THE_WORKER.match(f"{group}:"):
                continue
            content = (jars / f"{artifact}-{version}.jar").read_bytes()
            sha256 = hashlib.sha256(content).hexdigest()
            lines.append(f"{folder} {group}:{artifact}:{version} {sha256}")
        return sorted(lines)


def main() -> int:
    """Write the file."""
    lines = [f"# Made by scripts/{Path(__file__).name}: folder, Maven coordinates, SHA-256."]
    for folder, wanted in WANTED.items():
        lines += pinned(folder, wanted)
    LOCK.write_text("\n".join(lines) + "\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
