"""NATS JetStream, built from its Go module. A stream in files stands for each partition."""

import asyncio
import json
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from benchmarks.load.tool import build_for_nats
from benchmarks.systems.system import HOST, PATIENCE_S, System, addresses_of
from compat.installation import COMPONENTS, NATS_VERSION, ensure


class JetStream(System):
    """Processes of ``nats-server``."""

    name = "NATS JetStream"
    version = NATS_VERSION

    @classmethod
    def install(cls, directory: Path) -> Path:
        ensure("nats")
        return build_for_nats(directory)

    def leader(self, topic: str) -> int:
        return int(self._insist(f"STREAM.INFO.{self._stream(topic)}")["cluster"]["leader"])

    def _prepare(self) -> None:
        """Flags say everything."""

    def _command(self, broker: int) -> Sequence[str]:
        routes = [f"nats://{HOST}:{port}" for port in self.peer_ports]
        cluster = (
            "--cluster_name=c",
            f"--cluster={routes[broker]}",
            f"--routes={','.join(routes)}",
        )
        return [
            str(COMPONENTS["nats"].directory / "nats-server"),
            "--jetstream",
            f"--name={broker}",
            f"--addr={HOST}",
            f"--port={self.ports[broker]}",
            f"--store_dir={self.home / f'data-{broker}'}",
            *(cluster if self.size > 1 else ()),
        ]

    def _serves(self) -> bool:
        return self._ask("STREAM.NAMES", timeout_s=0.1) is not None  # only a leader answers

    def _create(
        self, topic: str, partitions: int, replicas: int, configs: Mapping[str, str]
    ) -> None:
        assert not configs, "they are Kafka's"
        for number in range(partitions):
            name = self._stream(topic, number)
            stream = {"name": name, "num_replicas": replicas, "storage": "file"}
            stream |= self._stream_settings(topic, number)
            self._insist(f"STREAM.CREATE.{name}", json.dumps(stream))

    def _stream(self, topic: str, partition: int = 0) -> str:
        return f"{topic}-{partition}"

    def _stream_settings(self, topic: str, partition: int) -> dict[str, object]:
        return {"subjects": [f"{topic}.{partition}"]}

    def _delete(self, topic: str, partitions: int) -> None:
        for number in range(partitions):
            self._ask(f"STREAM.DELETE.{self._stream(topic, number)}")

    def _is_in_sync(self, topic: str) -> bool:
        cluster = (self._ask(f"STREAM.INFO.{self._stream(topic)}") or {}).get("cluster", {})
        return "leader" in cluster and all(each["current"] for each in cluster.get("replicas", ()))

    def _reach(self, topic: str) -> tuple[str, Mapping[str, str]]:
        """Name the leader first: a Kafka client has no broker in between either."""
        leader = self.leader(topic)
        return addresses_of(self.ports[leader:] + self.ports[:leader]), {}

    def _insist(self, subject: str, body: str = "") -> dict[str, Any]:
        """Servers that have just started refuse for a while."""
        answer: dict[str, Any] = {}

        def is_answered() -> bool:
            answer.update(self._ask(subject, body) or {})
            return bool(answer)

        self.wait_until(is_answered, f"{subject} succeeds")
        return answer

    def _ask(self, subject: str, body: str = "", timeout_s: float = 3.0) -> dict[str, Any] | None:
        import nats  # noqa: PLC0415 -- only a run against NATS needs its client

        async def request() -> bytes:
            address = f"nats://{HOST}:{self.ports[0]}"
            async with await nats.connect(address, allow_reconnect=False) as client:
                return (await client.request(f"$JS.API.{subject}", body.encode(), timeout_s)).data

        try:
            answer = json.loads(asyncio.run(request()))
        except nats.errors.Error, OSError:
            return None
        return None if "error" in answer else answer


class JetStreamBuckets(JetStream):
    """Syncs every write. A topic is a key-value bucket, whose reads go to its leader."""

    syncs = True

    @classmethod
    def install(cls, directory: Path) -> Path:
        del directory
        return ensure("nats")

    def restart(self, *, syncs: bool) -> None:
        """Stop all servers cleanly, and start them with or without a sync for every write."""
        for broker, process in list(self._processes.items()):
            process.terminate()
            with suppress(subprocess.TimeoutExpired):
                process.wait(PATIENCE_S)
            self.kill(broker)
        self._prepare(syncs=syncs)
        self.start()

    def _prepare(self, *, syncs: bool = True) -> None:
        interval = "always" if syncs else "2m"
        (self.home / "nats.conf").write_text(f'jetstream {{ sync_interval: "{interval}" }}\n')

    def _command(self, broker: int) -> Sequence[str]:
        return [*super()._command(broker), f"--config={self.home / 'nats.conf'}"]

    def _stream(self, topic: str, partition: int = 0) -> str:
        assert partition == 0, "a bucket is one stream"
        return f"KV_{topic}"

    def _stream_settings(self, topic: str, partition: int) -> dict[str, object]:
        del partition
        return {"subjects": [f"$KV.{topic}.>"], "max_msgs_per_subject": 1, "discard": "new"}
