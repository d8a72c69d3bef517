"""A client for the REST interface of a Kafka Connect worker."""

import http.client
import json
import os
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, Literal
from urllib.parse import quote, urlsplit

import msgspec

from ottla.model.limits import MIB
from ottla.tools.connect.errors import (
    ClusterUnavailableError,
    ConnectError,
    UnaddressableNameError,
    UnknownConnectorError,
    WorkerUnavailableError,
)
from ottla.tools.connect.loaders import DeadLetter
from ottla.tools.connect.login import PASSWORD_VARIABLE, authorization
from ottla.tools.connect.positions import Commit, SharedEnd, SourcePartition
from ottla.tools.connect.secrets import redact
from ottla.tools.connect.tasks import ConnectorStatus, TaskId, read_status

CONNECT_ANSWER_BYTES_MAX: Final = 32 * MIB
"""The largest response of a Kafka Connect worker: 1,000 connectors with their settings and stack
traces.
"""

CONNECT_ANSWER_TIMEOUT_MS: Final = 90_000
"""How long to wait for a worker's response. Kafka Connect itself gives up on a request after this
time.
"""

CONNECT_REBALANCE_TIMEOUT_MS: Final = 60_000
"""How long to retry while Kafka Connect workers rebalance and reject requests. A killed worker
delays the rebalance by its session timeout of ten seconds.
"""

PORT_DEFAULT: Final = 8083
URL_DEFAULT: Final = f"http://127.0.0.1:{PORT_DEFAULT}"

_RETRY_PAUSE_S: Final = 0.5

type _IdRanges = Sequence[tuple[int, int]]
"""Each has its first and its last id."""


@dataclass(frozen=True, slots=True)
class WorkerClient:
    """Requests to one worker, which passes them on to others where it needs to."""

    url: str = URL_DEFAULT
    answer_timeout_ms: int = CONNECT_ANSWER_TIMEOUT_MS
    rebalance_timeout_ms: int = CONNECT_REBALANCE_TIMEOUT_MS
    pause: Callable[[float], None] = time.sleep
    """Waits so many seconds before a request is sent again."""

    @property
    def is_here(self) -> bool:
        """Whether the worker is on this machine, by its address."""
        return urlsplit(self.url).hostname in {"127.0.0.1", "localhost", "::1"}

    def is_ready(self) -> bool:
        """Whether the worker knows its connectors and takes requests."""
        try:
            return self._send("GET", "/health", None)[0] == http.client.OK
        except WorkerUnavailableError:
            return False

    def statuses(self) -> list[ConnectorStatus]:
        """Return how all connectors are, by name."""
        answer = self._ask("GET", "/connectors?expand=status")
        try:
            return [read_status(answer[name]["status"]) for name in sorted(answer)]
        except (LookupError, TypeError) as error:
            raise ConnectError(
                f"the server at {redact(self.url)} is not a Kafka Connect worker; specify one "
                "with --worker"
            ) from error

    def status(self, name: str) -> ConnectorStatus:
        """Return how a connector is."""
        try:
            return read_status(self._ask("GET", f"{_path(name)}/status"))
        except UnaddressableNameError:
            return read_status(self.listed(name)["status"])

    def listed(self, name: str) -> dict[str, Any]:
        """Return a connector's ``status`` and ``info`` from the list, which works for any name."""
        found = self._ask("GET", "/connectors?expand=status&expand=info")
        if name not in found:
            raise UnknownConnectorError(f"there is no connector {name!r}; check the name")
        return dict(found[name])

    def config(self, name: str) -> dict[str, str]:
        """Return the settings of a connector."""
        config: dict[str, str] = self._ask("GET", f"{_path(name)}/config")
        return config

    def password_keys(self, connector_class: str) -> set[str]:
        """Return the settings that a kind of connector declares to be passwords."""
        path = f"/connector-plugins/{quote(connector_class, safe='')}/config"
        _, answer = self._send("GET", path, None)
        definitions = answer if isinstance(answer, list) else []
        return {each["name"] for each in definitions if each["type"] == "PASSWORD"}

    def offsets(self, name: str) -> list[dict[str, Any]]:
        """Return what a connector has stored: each entry has a ``partition`` and an ``offset``."""
        return list(self._ask("GET", f"{_path(name)}/offsets").get("offsets", []))

    def check_database(self, name: str, config: Mapping[str, str]) -> list[str] | None:
        """Return why a connector for PostgreSQL must not be started."""
        return self._findings("PUT", f"{_path(name)}/check", dict(config))

    def check_snapshot(self, name: str, config: Mapping[str, str]) -> list[str] | None:
        """Return why the snapshot that these settings request cannot be taken."""
        return self._findings("PUT", f"{_path(name)}/check-snapshot", dict(config))

    def slot(self, name: str) -> dict[str, Any] | None:
        """Return the state of a connector's replication slot."""
        return self._ask_plugin("GET", f"{_path(name)}/slot", None)

    def check_loader(self, name: str, config: Mapping[str, str]) -> list[str] | None:
        """Return why a loader must not be started."""
        return self._findings("PUT", f"{_path(name)}/check-loader", dict(config))

    def loads(self, name: str) -> dict[str, Any] | None:
        """Return a loader's state in its destination."""
        return self._ask_plugin("GET", f"{_path(name)}/loads", None)

    def unloaded(self, name: str, ends: Mapping[str, int]) -> dict[str, int]:
        """Return those ``ends``, by ``TOPIC-PARTITION``, that a loader has not reached.

        Without any, it compares with the current ends of all its partitions.
        """
        found = self._positions("PUT", f"{_path(name)}/unloaded", dict(ends))
        return msgspec.convert(found, dict[str, int])

    def dead_letters(self, name: str, ids: _IdRanges, limit: int) -> list[DeadLetter]:
        """Return a loader's oldest dead letters among these."""
        found = self._letters(name, "list", ids, limit)
        return [msgspec.json.decode(each, type=DeadLetter) for each in found]

    def resolve_dead_letters(
        self, name: str, action: Literal["find", "resend", "discard"], ids: _IdRanges
    ) -> list[int]:
        """Return the ids of the dead letters to which the action has applied."""
        return [int(each) for each in self._letters(name, action, ids, 0)]

    def _letters(self, name: str, action: str, ids: _IdRanges, limit: int) -> list[str]:
        selected = {"firsts": [it[0] for it in ids], "lasts": [it[1] for it in ids], "limit": limit}
        path, failure = f"{_path(name)}/dead-letters/{action}", "cannot reach the dead letters"
        return msgspec.convert(self._positions("PUT", path, selected, failure), list[str])

    def resume_tables(self, name: str) -> list[str]:
        """Let a loader continue where most records fail; return the topics that had stopped."""
        path, failure = f"{_path(name)}/resumed-tables", "cannot resume its stopped tables"
        return msgspec.convert(self._positions("PUT", path, {}, failure), list[str])

    def drop_publication(self, name: str) -> list[str] | None:
        """Drop a stopped connector's slot and publication; return what is left to do."""
        return self._findings("DELETE", f"{_path(name)}/publication")

    def differences(self, name: str) -> list[str] | None:
        """Return how the copies of another cluster's topics differ from them."""
        return self._findings("GET", f"{_path(name)}/differences")

    def partitions(self, name: str) -> list[SourcePartition]:
        """Return how far a connector has copied each partition of another cluster."""
        copied = {
            f"{each['partition']['topic']}-{each['partition']['partition']}": each["offset"][
                "offset"
            ]
            for each in self.offsets(name)
        }
        found = self._positions("PUT", f"{_path(name)}/partitions", copied)
        return msgspec.convert(found, list[SourcePartition])

    def commits(self, name: str) -> list[Commit]:
        """Return the offsets of another cluster's groups, with their translations."""
        return msgspec.convert(self._positions("GET", f"{_path(name)}/commits", None), list[Commit])

    def prepare_return(self, name: str, config: Mapping[str, str]) -> list[SharedEnd]:
        """Return where promoted topics continue those of the worker's cluster.

        The worker checks that, and gives groups their offsets up to there (``SharedHistory.java``).
        """
        path = f"{_path(name)}/shared-history"
        found = self._positions("PUT", path, dict(config), failure=f"{name} was not added")
        return msgspec.convert(found, list[SharedEnd])

    def occupied_targets(self, name: str, config: Mapping[str, str]) -> set[str]:
        """Return the topics with records to which MirrorMaker would write with these settings."""
        path = f"{_path(name)}/occupied-targets"
        found = self._positions("PUT", path, dict(config), failure="nothing was changed")
        return msgspec.convert(found, set[str])

    def _positions(
        self, method: str, path: str, document: object, failure: str = "cannot read the offsets"
    ) -> object:
        answer = self._ask_plugin(method, path, document)
        if answer is None:
            raise ConnectError(
                f"the worker at {redact(self.url)} lacks this version's plugin; restart it"
            )
        if "error" in answer:
            kind = ClusterUnavailableError if answer.get("retriable") else ConnectError
            raise kind(f"{failure}: {_in_one_line(answer['error'])}")
        return answer["positions"]

    def _findings(self, method: str, path: str, document: object = None) -> list[str] | None:
        answer = self._ask_plugin(method, path, document)
        return None if answer is None else list(answer.get("findings", []))

    def _ask_plugin(self, method: str, path: str, document: object) -> dict[str, Any] | None:
        """Ask Ottla's plugin; ``None`` if the worker does not have it."""
        status, answer = self._send(method, f"/ottla{path}", document)
        if status == http.client.NOT_FOUND:
            return None
        if status >= http.client.BAD_REQUEST:
            raise _failure(status, str(answer.get("message", "")))
        return dict(answer)

    def create(self, name: str, config: Mapping[str, str]) -> None:
        """Make a connector; the worker checks its settings first."""
        self._ask("POST", "/connectors", {"name": name, "config": dict(config)})

    def create_stopped(self, name: str, config: Mapping[str, str]) -> None:
        """Make a connector that does nothing until it is resumed."""
        document = {"name": name, "config": dict(config), "initial_state": "STOPPED"}
        self._ask("POST", "/connectors", document)

    def set_offsets(self, name: str, offsets: Sequence[Mapping[str, object]]) -> None:
        """Store offsets for a stopped connector, in the form that :meth:`offsets` returns."""
        self._ask("PATCH", f"{_path(name)}/offsets", {"offsets": list(offsets)})

    def configure(self, name: str, config: Mapping[str, str]) -> None:
        """Give a connector other settings, or make it; it goes on where it was."""
        self._ask("PUT", f"{_path(name)}/config", dict(config))

    def pause_connector(self, name: str) -> None:
        """Have its tasks wait; they keep what they have open."""
        self._ask("PUT", f"{_path(name)}/pause")

    def resume(self, name: str) -> None:
        """End a pause or a stop."""
        self._ask("PUT", f"{_path(name)}/resume")

    def stop(self, name: str) -> None:
        """End its tasks."""
        self._ask("PUT", f"{_path(name)}/stop")

    def restart(self, task: TaskId) -> None:
        """Restart one task, or a connector without its tasks."""
        part = "" if task.number is None else f"/tasks/{task.number}"
        self._ask("POST", f"{_path(task.connector)}{part}/restart")

    def restart_all(self, name: str) -> None:
        """Restart a connector with all its tasks."""
        self._ask("POST", f"{_path(name)}/restart?includeTasks=true")

    def forget_offsets(self, name: str) -> None:
        """Have a stopped connector begin again when it is resumed, or made again."""
        self._ask("DELETE", f"{_path(name)}/offsets")

    def delete(self, name: str) -> None:
        """Delete a connector."""
        self._ask("DELETE", _path(name))

    def _ask(self, method: str, path: str, document: object = None) -> Any:  # noqa: ANN401 -- JSON
        """Send a request, again while workers divide their tasks.

        Raises :exc:`ConnectError`.
        """
        attempts_left = int(self.rebalance_timeout_ms / 1000 / _RETRY_PAUSE_S)
        while True:
            status, answer = self._send(method, path, document)
            if status < http.client.BAD_REQUEST:
                return answer
            message = str(answer.get("message", "")) if isinstance(answer, dict) else ""
            is_dividing = status == http.client.CONFLICT and "already exists" not in message
            is_starting = status == http.client.NOT_FOUND and not message
            if (is_dividing or is_starting) and attempts_left:
                attempts_left -= 1
                self.pause(_RETRY_PAUSE_S)
                continue
            if status == http.client.NOT_FOUND and message:
                raise UnknownConnectorError(f"{message}; 'ottla connect list' names them all")
            if status == http.client.BAD_REQUEST and message and "url" in answer:  # not Connect's
                raise UnaddressableNameError(
                    f"Kafka Connect rejects this connector's name in requests ({message}), so it "
                    "cannot be checked or changed; use names without '/', '%' and '\\'"
                )
            raise _failure(status, message)

    def _send(self, method: str, path: str, document: object) -> tuple[int, Any]:
        try:
            parts = urlsplit(self.url)
            is_valid = parts.scheme in {"http", "https"} and parts.port != 0
        except ValueError:
            is_valid = False
        if not is_valid or not parts.hostname:
            raise ConnectError(
                f"{redact(self.url)!r} is not the address of a worker, such as {URL_DEFAULT}"
            )
        kind = (
            http.client.HTTPSConnection if parts.scheme == "https" else http.client.HTTPConnection
        )
        connection = kind(parts.hostname, parts.port, timeout=self.answer_timeout_ms / 1000)
        try:
            body = None if document is None else json.dumps(document)
            headers = {"Content-Type": "application/json", "Accept": "application/json"}
            headers |= authorization(parts.hostname, os.environ)
            connection.request(method, parts.path.rstrip("/") + path, body, headers)
            response = connection.getresponse()
            content = response.read(CONNECT_ANSWER_BYTES_MAX)
        except (OSError, http.client.HTTPException) as error:
            why = getattr(error, "strerror", None) or error
            raise WorkerUnavailableError(
                f"no Kafka Connect worker responds at {redact(self.url)} ({why}); start one with "
                "'ottla connect up', or specify another with --worker"
            ) from error
        finally:
            connection.close()
        if response.status == http.client.UNAUTHORIZED:
            raise ConnectError(
                f"the worker at {redact(self.url)} requires its password; run this as the worker's "
                f"user on its machine, or set {PASSWORD_VARIABLE} to the content of that user's "
                "~/.local/share/ottla/connect/password"
            )
        try:
            return response.status, json.loads(content) if content else {}
        except ValueError:
            return response.status, {}


def _path(name: str) -> str:
    return f"/connectors/{quote(name, safe='')}"


def _failure(status: int, message: str) -> ConnectError:
    """Return the error for a response; a worker that waits in vain for its cluster sends 500."""
    is_late = status >= http.client.INTERNAL_SERVER_ERROR
    kind = ClusterUnavailableError if is_late else ConnectError
    return kind(_in_one_line(message) or f"Kafka Connect responded with status {status}")


def _in_one_line(message: str) -> str:
    """Return what a worker says about invalid settings, without its lists and advice."""
    lines = [line.strip() for line in message.splitlines() if line.strip()]
    kept = [line for line in lines if not line.startswith("You can also find the above list")]
    if len(kept) > 1 and kept[0].startswith("Connector configuration is invalid"):
        kept = kept[1:]
    return redact("; ".join(kept))
