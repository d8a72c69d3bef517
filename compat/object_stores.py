"""Real object stores on loopback, for tests, demos and benchmarks.

``scripts/setup-buckets`` installs them. ``python -m compat.object_stores`` runs SeaweedFS until
Ctrl-C. Their URLs always name the endpoint, and their environments always have keys, so that no
client contacts a cloud or its metadata service.
"""

import base64
import hmac
import os
import secrets
import subprocess
import sys
import tempfile
import time
from contextlib import closing, suppress
from email.utils import formatdate
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import ClassVar, Final, Self

from ottla.testing.ports import HeldPort

TOOLS: Final = Path(__file__).resolve().parents[1] / ".venv"
BUCKET: Final = "ottla"
START_TIMEOUT_S: Final = 90
CLOUD_VARIABLES: Final = ("AWS_", "GOOGLE_", "AZURE_")


def without_clouds(environment: dict[str, str]) -> dict[str, str]:
    """Return an environment without the user's own keys and endpoints."""
    return {k: v for k, v in environment.items() if not k.startswith(CLOUD_VARIABLES)}


class Server:
    """A store with one bucket. It keeps its port and objects when it is killed and restarted."""

    program: ClassVar[Path]
    scheme: ClassVar[str]

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.environment: dict[str, str] = {}
        """The variables with which a client gets access."""
        self._ports = [HeldPort() for _ in range(8)]
        self.port = self._ports[0].port
        self.endpoint = f"http://127.0.0.1:{self.port}"
        self._process: subprocess.Popen[bytes] | None = None

    def url(self, path: str = "", *, bucket: str = BUCKET) -> str:
        """Return the location of a directory in the bucket."""
        return f"{self.scheme}://{bucket}/{path}?endpoint={self.endpoint}"

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_error: object) -> None:
        self.kill()
        for port in self._ports:
            port.release()

    def start(self) -> None:
        """Start the server, and wait until it stores objects."""
        self.directory.mkdir(parents=True, exist_ok=True)
        log = self.directory / "server.log"
        with log.open("ab") as output:
            self._process = subprocess.Popen(
                [self.program, *self._arguments()],
                cwd=self.directory,
                env=without_clouds(dict(os.environ)) | self.environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,  # Ctrl-C reaches only its owner
            )
        deadline_s = time.monotonic() + START_TIMEOUT_S
        while self._process.poll() is None and time.monotonic() < deadline_s:
            with suppress(OSError, HTTPException):
                if self._is_ready():
                    return
            time.sleep(0.2)
        raise RuntimeError(f"{self.program.name} did not start:\n{log.read_text()[-2000:]}")

    def kill(self) -> None:
        """``kill -9``."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()

    def _arguments(self) -> list[str]:
        raise NotImplementedError

    def _is_ready(self) -> bool:
        raise NotImplementedError


def _status(port: int, method: str, path: str, body: bytes = b"", **headers: str) -> int:
    with closing(HTTPConnection("127.0.0.1", port, timeout=5)) as connection:
        connection.request(method, path, body, {k.replace("_", "-"): v for k, v in headers.items()})
        return connection.getresponse().status


class SeaweedFs(Server):
    """Serves S3."""

    program = TOOLS / "seaweedfs/bin/weed"
    scheme = "s3"

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.environment = {
            "AWS_ACCESS_KEY_ID": secrets.token_hex(10),
            "AWS_SECRET_ACCESS_KEY": secrets.token_hex(20),
        }

    def _arguments(self) -> list[str]:
        parts = ("s3", "filer", "master", "volume")
        names = [f"{part}.port{kind}" for part in parts for kind in ("", ".grpc")]
        return [
            *("server", "-s3", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1"),
            *("-master.telemetry=false", "-s3.port.iceberg=0", "-master.peers=none"),
            *("-filer.localSocket=filer.socket", "-s3.localSocket=s3.socket"),
            *("-master.volumeSizeLimitMB=1000", "-volume.max=200"),
            *(f"-{name}={port.port}" for name, port in zip(names, self._ports, strict=True)),
        ]

    def _is_ready(self) -> bool:
        filer, master = self._ports[2].port, self._ports[4].port
        _status(filer, "POST", f"/buckets/{BUCKET}/")
        return (
            _status(filer, "GET", f"/buckets/{BUCKET}/") == HTTPStatus.OK
            and _status(self.port, "GET", "/") == HTTPStatus.FORBIDDEN
            # By itself, it adds volumes only 15 seconds after its start.
            and _status(master, "GET", f"/vol/grow?collection={BUCKET}&count=4") == HTTPStatus.OK
        )

    def kill(self) -> None:
        super().kill()
        for each in self._ports:  # no option moves these
            for socket in Path("/tmp").glob(f"seaweedfs-*-grpc-{each.port}.sock"):
                socket.unlink()


class Azurite(Server):
    """Microsoft's emulator of Azure Blob Storage."""

    program = TOOLS / "azurite/node_modules/.bin/azurite-blob"
    scheme = "az"

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self._key = secrets.token_bytes(32)
        key = base64.b64encode(self._key).decode()
        self.endpoint += "/tests"
        self.environment = {
            "AZURE_STORAGE_ACCOUNT_NAME": "tests",
            "AZURE_STORAGE_ACCOUNT_KEY": key,
            "AZURITE_ACCOUNTS": f"tests:{key}",
        }

    def _arguments(self) -> list[str]:
        return ["--disableTelemetry", "--blobHost", "127.0.0.1", "--blobPort", str(self.port)]

    def _is_ready(self) -> bool:
        date, version = formatdate(usegmt=True), "2023-11-03"
        signed = "PUT" + "\n" * 12 + f"x-ms-date:{date}\nx-ms-version:{version}\n"
        signed += f"/tests/tests/{BUCKET}\nrestype:container"
        signature = base64.b64encode(hmac.digest(self._key, signed.encode(), "sha256")).decode()
        return _status(
            self.port,
            "PUT",
            f"/tests/{BUCKET}?restype=container",
            x_ms_date=date,
            x_ms_version=version,
            authorization=f"SharedKey tests:{signature}",
        ) in (HTTPStatus.CREATED, HTTPStatus.CONFLICT)


def main() -> None:
    """Run SeaweedFS in a temporary directory, and print how to use it."""
    with tempfile.TemporaryDirectory() as directory, SeaweedFs(Path(directory)) as server:
        print("export", *(f"{key}={value}" for key, value in server.environment.items()))
        print(f"ottla backup create '{server.url('backups')}'", flush=True)
        print("Ctrl-C stops SeaweedFS and deletes its objects.", file=sys.stderr)
        with suppress(KeyboardInterrupt):
            while True:
                time.sleep(60)


if __name__ == "__main__":
    main()
