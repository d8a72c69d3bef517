"""A ``SecuredBroker`` in a process of its own, with 512 MiB of address space."""

import asyncio
import re
import subprocess
import sys
from pathlib import Path

from ottla.model.limits import KIB, MIB
from ottla.testing.broker_process import BrokerProcess, free_port
from tests.integration.access.secured_broker import SETTINGS, SecuredBroker

LIMIT_BYTES = 512 * MIB


def spawn_limited(arguments, environment, stderr, *, limit_bytes=LIMIT_BYTES):
    limited = f'ulimit -v {limit_bytes // KIB}; exec "$0" "$@"'
    command = ["/bin/sh", "-c", limited, sys.executable, "-m", "ottla", *arguments]
    return subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=stderr, env=environment
    )


class LimitedBroker(SecuredBroker):
    async def _launch(self) -> str:
        self.kafka_ports = {"PLAINTEXT": free_port(), "SASL_PLAINTEXT": free_port()}
        own = ("grpc.listen", "http.listen", "log.dir")
        settings = {key: value for key, value in SETTINGS.items() if key not in own}
        settings["listeners"] = ",".join(
            f"{name}://127.0.0.1:{port}" for name, port in self.kafka_ports.items()
        )
        self.process = BrokerProcess(
            kafka_name="",
            arguments=[f"--set={key}={value}" for key, value in settings.items()],
            launcher=spawn_limited,
            start_timeout_s=60,
        )
        await asyncio.to_thread(self.process.start)
        self.http_port = self.process.http_port
        return self.process.grpc_address

    async def _halt(self) -> None:
        await asyncio.to_thread(self.process.leave)

    def resident_bytes(self) -> int:
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(re.search(r"RssAnon:\s*(\d+)", status)[1]) * KIB
