"""One real broker of a test, with switches for faults; see :mod:`ottla.testing.sandbox`."""

from collections.abc import Sequence
from typing import TYPE_CHECKING
from uuid import uuid4

from ottla.common.config.addresses import Address
from ottla.testing.broker_process import BrokerProcess
from ottla.testing.cluster_queries import ClusterQueries
from ottla.testing.faults import Order, Refused, RequestOutcome
from ottla.testing.kafka_names import api_key_of, api_name, error_code_of
from ottla.testing.kafka_proxy import KafkaProxy
from ottla.testing.loop_thread import LoopThread

if TYPE_CHECKING:
    from ottla.testing.sandbox_queue import OttlaQueue


class OttlaBroker:
    """One broker of an :class:`~ottla.testing.sandbox.OttlaCluster`, which makes it.

    Every method may be called from any thread. Those that inject a fault return within a
    millisecond. :meth:`start`, :meth:`stop`, :meth:`heal` and :meth:`topic` wait for the broker, so
    a coroutine should call them with ``asyncio.to_thread``.
    """

    def __init__(
        self,
        broker_id: int,
        process: BrokerProcess,
        proxy: KafkaProxy,
        loop: LoopThread,
        questions: ClusterQueries,
        *,
        grpc_proxy: KafkaProxy | None = None,
    ) -> None:
        self.id = broker_id
        """``node.id``, from 0 on."""
        self._process = process
        self._proxy = proxy
        self._grpc_proxy = grpc_proxy
        self._proxies = (proxy,) if grpc_proxy is None else (proxy, grpc_proxy)
        self._loop = loop
        self._questions = questions
        self._is_paused = False

    @property
    def kafka(self) -> str:
        """``bootstrap.servers`` for clients of Kafka."""
        return f"127.0.0.1:{self._proxy.port}"

    @property
    def grpc(self) -> str:
        """``bootstrap_servers`` for :mod:`ottla.client`."""
        proxy = self._grpc_proxy
        return self.direct_grpc if proxy is None else f"127.0.0.1:{proxy.port}"

    @property
    def direct_grpc(self) -> str:
        """Like :attr:`grpc`, but without the proxy's faults: for a test's own checks."""
        return self._process.grpc_address

    @property
    def http(self) -> str:
        """The base of ``/metrics``, ``/healthz`` and ``/readyz``."""
        return f"http://{self._process.ready_line['http']}"

    @property
    def schema_registry_url(self) -> str:
        """The URL of its schema registry; the same after a restart."""
        return self._process.schema_registry_url

    @property
    def pid(self) -> int:
        """The id of its process; it has none while it is stopped or killed."""
        return self._process.pid

    @property
    def is_running(self) -> bool:
        """Whether its process runs and is not paused."""
        return not (self._process.has_ended or self._is_paused)

    def log(self) -> str:
        """Return what it has logged so far, over all starts."""
        return self._process.stderr()

    def topic(self, name: str | None = None, *, partitions: int = 1, **configs: str) -> str:
        """Create a topic and return its name, which is generated if none is given.

        ``configs`` are settings of the topic with ``_`` for ``.``: ``retention_ms="1000"``. When
        this returns, every broker that runs knows who leads the partitions.
        """
        return self._questions.new_topic(partitions, _dotted(configs), name)

    def queue(
        self, name: str | None = None, *, partitions: int = 1, **configs: str
    ) -> "OttlaQueue":
        """Create a queue whose jobs get three attempts, without back-off.

        ``configs`` are settings of the queue with ``_`` for ``.``:
        ``share_delivery_count_limit="5"``.
        """
        return new_queue([self], name, partitions, configs)

    # --- The process ---

    def kill(self) -> None:
        """Kill the process, as ``kill -9`` does, if it runs."""
        self._is_paused = False
        self._process.kill()
        for proxy in self._proxies:
            self._loop.run(proxy.refuse_connections)

    def stop(self) -> None:
        """Shut down cleanly, as for an upgrade, if it runs. Other brokers take over as leaders."""
        self.resume()
        if self._process.is_running:
            self._process.stop()
        for proxy in self._proxies:
            self._loop.run(proxy.refuse_connections)

    def start(self) -> None:
        """Restart with its data, unless it runs; return when it is ready."""
        if self._process.has_ended:
            self._process.kill()  # one that ended by itself is not reaped yet
            self._process.start()
        for proxy in self._proxies:
            self._loop.run(proxy.listen)

    def pause(self) -> None:
        """Suspend the process: connections stay open, and requests get no response."""
        if not self._process.has_ended:
            self._process.pause()
            self._is_paused = True

    def resume(self) -> None:
        """Resume the process, if it is paused."""
        if self._is_paused:
            self._is_paused = False
            self._process.resume()

    # --- The way from its clients ---

    def refuse(self, api: str | int, error: str | int, *, times: int | None = None) -> None:
        """Respond to requests of one kind with an error, without passing them to the broker.

        Args:
            api: Kafka's name of the request (``"Produce"``, ``"JoinGroup"``) or its number.
            error: Kafka's name of the error (``"NOT_LEADER_OR_FOLLOWER"``) or its number.
            times: how many requests fail; ``None``: all until :meth:`heal`; 0 ends the fault.

        The gRPC calls of :mod:`ottla.client` count as Kafka's requests of the same purpose:
        Produce, Fetch, ListOffsets, OffsetCommit, OffsetFetch, ShareFetch, ShareAcknowledge,
        ConsumerGroupHeartbeat, ShareGroupHeartbeat, Metadata, FindCoordinator, InitProducerId,
        EndTxn, CreateTopics, DeleteTopics, DescribeConfigs and IncrementalAlterConfigs. Refusing
        fetches first resets the open fetch streams.

        A later call for the same kind replaces this one. A Produce with ``acks=0`` has its
        connection closed, as by a real broker. Raises :exc:`ValueError` for an unknown name or
        number.
        """
        self._order(api, Order(RequestOutcome.REFUSE, error_code_of(error), times))

    def lose_responses(self, api: str | int, *, times: int | None = 1) -> None:
        """Let the broker serve requests of one kind, and close the connection instead.

        The client cannot know the outcome of its request, which is how duplicates arise.
        ``api`` and ``times`` are as with :meth:`refuse`, whose fault this replaces.
        """
        self._order(api, Order(RequestOutcome.LOSE, times=times))

    def delay(self, milliseconds: float) -> None:
        """Delay every request on its way to the broker; 0 ends the delay."""
        if milliseconds < 0:
            raise ValueError(f"a request cannot arrive {-milliseconds} ms before it is sent")
        self._proxy.faults.delay_s = milliseconds / 1000
        self._loop.call(self._faults_changed)

    def cut(self, *, requests: bool = True, responses: bool = True) -> None:
        """Hold back requests, responses or both, while connections stay open.

        Nothing is lost: what was sent passes when the cut has healed, as in a network. With
        ``requests=False`` the broker serves the requests, and no response arrives.
        """
        self._proxy.faults.cuts_requests |= requests
        self._proxy.faults.cuts_responses |= responses
        self._loop.call(self._faults_changed)

    def drop_connections(self) -> None:
        """Close every connection; clients may reconnect."""
        for proxy in self._proxies:
            self._loop.call(proxy.drop)

    def heal(self) -> None:
        """End all faults: start it if it does not run, resume it, pass everything on."""
        self.resume()
        self._loop.call(self._proxy.faults.clear)
        self._loop.call(self._faults_changed)
        self.start()

    # --- What clients did ---

    @property
    def refused(self) -> list[Refused]:
        """The requests that were rejected so far, the oldest first."""
        return list(self._proxy.faults.refused)

    def requests(self, api: str | int) -> int:
        """Return how many requests of a kind clients have sent to it so far."""
        return self._proxy.faults.requests[api_key_of(api)]

    def forget(self) -> None:
        """Reset :attr:`refused` and :meth:`requests`."""
        self._loop.call(self._proxy.faults.forget)

    def __repr__(self) -> str:
        if self._process.has_ended:
            state = "not running"
        elif self._is_paused:
            state = "paused"
        else:
            state = f"process {self._process.pid}"
        return f"<OttlaBroker {self.id}: kafka {self.kafka}, grpc {self.grpc}, {state}>"

    def _order(self, api: str | int, order: Order) -> None:
        api_key = api_key_of(api)
        if order.times is not None and order.times < 0:
            raise ValueError(f"{api_name(api_key)} cannot fail {order.times} times")
        self._loop.call(lambda: self._proxy.faults.order(api_key, order))
        self._loop.call(self._faults_changed)

    def _faults_changed(self) -> None:
        for proxy in self._proxies:
            proxy.faults_changed()


def new_queue(
    brokers: Sequence[OttlaBroker], name: str | None, partitions: int, configs: dict[str, str]
) -> "OttlaQueue":
    """See :meth:`OttlaBroker.queue`."""
    from ottla.testing.sandbox_queue import OttlaQueue  # noqa: PLC0415 -- brings gRPC along

    queue = OttlaQueue(
        name or f"queue-{uuid4().hex[:12]}",
        grpc=",".join(each.grpc for each in brokers),
        direct_grpc=",".join(each.direct_grpc for each in brokers),
    )
    queue.create(partitions, _dotted(configs))
    return queue


def kafka_address(process: BrokerProcess) -> Address:
    """Return where the broker itself listens."""
    host, _, port = str(process.ready_line["kafka"]).rpartition(":")
    return Address(host, int(port))


def _dotted(configs: dict[str, str]) -> dict[str, str]:
    return {key.replace("_", "."): value for key, value in configs.items()}
