"""Registration: a broker process has started, with its identity and addresses.

A registering broker gets a *broker epoch*, which distinguishes its incarnations: requests of an
earlier one carry an older epoch and are rejected. A process that registers again with the same
incarnation id, because the first response was lost, gets the same epoch.

A registering broker takes over its id, even if another process with that id was seen a moment ago.
So a killed broker is back at once, and two processes with the same id reveal that by fencing each
other, not by writing to one log: the directory lock and the epochs ensure that. A request names the
registration that it replaces, so that a dead process's delayed request cannot displace its
successor.

The data directory
------------------
A broker registers with the id of its data directory. A different id means that its replicas are
gone, so it is removed from all in-sync and eligible sets before it may serve. With the same id
after an unclean shutdown, it is removed only where records are acknowledged from memory
(:mod:`ottla.controller.elections`). A copy of an earlier directory counts as the known one; the
broker itself reports what it may lack (:mod:`ottla.controller.log_reports`).

A voter in the metadata quorum also stores its votes in that directory. The first registration
*admits* the directory. A voter with a different directory is rejected, because it may have voted in
the current term without knowing it; :func:`~ottla.controller.cluster.readmit_voter` lets it back
in. A voter with a copy of its directory gets this far only if it was readmitted, or if a majority
of the voters has copies because the whole cluster was restored or moved; then all are admitted.

A broker is also rejected if its version is too old to read what the metadata log may contain, or
if its server was removed (:mod:`ottla.controller.server_plans`).
"""

from collections.abc import Iterator, Sequence
from typing import Final

from ottla.controller import records
from ottla.controller.decisions import Decision, Step, decided
from ottla.controller.elections import (
    after_fencing,
    after_loss,
    after_unclean_restart,
    available_brokers,
)
from ottla.controller.internal_topics import goals_after_broker_change
from ottla.controller.move_goals import goals_of_new_broker
from ottla.controller.partition_steps import partition_steps
from ottla.controller.requests import RegisterBroker
from ottla.controller.server_plans import check_not_removed
from ottla.controller.state import MetadataState
from ottla.controller.topic_rules import ElectionRules
from ottla.model.errors import (
    InconsistentClusterIdError,
    InconsistentVoterSetError,
    InvalidRequestError,
    StaleBrokerEpochError,
    UnsupportedVersionError,
)
from ottla.model.ids import NO_BROKER_EPOCH, BrokerEpoch
from ottla.model.image import BrokerImage, BrokerListener, GrpcEndpoint
from ottla.model.limits import (
    BROKER_LISTENER_NAME_CHARACTERS_MAX,
    BROKER_LISTENERS_MAX,
    BROKER_RACK_CHARACTERS_MAX,
    BROKERS_MAX,
)
from ottla.model.metadata_levels import VERSIONS
from ottla.model.replacing import replace
from ottla.v1.metadata_record_pb2 import MetadataRecord

BROKER_HOST_CHARACTERS_MAX: Final = 253
"""The longest host name of a broker: the limit of a DNS name."""

BROKER_VERSION_CHARACTERS_MAX: Final = 100
"""The longest version string of a broker. Versions have about ten characters, or more if they name
a build.
"""

REGISTRY_URL_CHARACTERS_MAX: Final = 1_000
"""The URL of a broker's schema registry, with the name of its listener."""

INCARNATION_ID_BYTES: Final = 16
DIRECTORY_ID_BYTES: Final = 16
BROKER_ID_MAX: Final = 2**31 - 1
PORT_MAX: Final = 65_535
SECURITY_PROTOCOLS: Final = frozenset({"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"})


def register_broker(
    state: MetadataState, request: RegisterBroker, *, rules: ElectionRules
) -> Decision[BrokerEpoch]:
    """Decide to register a broker, fenced; a new incarnation leads nothing."""
    _check_registration(state, request)
    known = state.image.brokers.get(request.broker_id)
    same_incarnation = known is not None and known.incarnation_id == request.incarnation_id
    replaces = request.replaces_epoch
    if known and not same_incarnation and replaces is not None and replaces < known.broker_epoch:
        raise StaleBrokerEpochError(
            f"broker {request.broker_id} is registered with epoch {known.broker_epoch}, but this "
            f"request replaces epoch {replaces}; read the metadata log and register again"
        )
    # The batch makes the next version, which no other batch ever makes: epochs never repeat.
    epoch = BrokerEpoch(state.version + 1)
    previous_epoch = NO_BROKER_EPOCH if known is None else known.broker_epoch
    if known is not None and same_incarnation:
        epoch, previous_epoch = known.broker_epoch, known.previous_epoch
    broker = BrokerImage(
        broker_id=request.broker_id,
        broker_epoch=epoch,
        host=request.host,
        grpc_port=request.grpc_port,
        rack=request.rack,
        incarnation_id=request.incarnation_id,
        fenced=True,
        directory_id=request.directory_id,
        listeners=request.listeners,
        metadata_level=request.metadata_level,
        version=request.version,
        previous_epoch=previous_epoch,
        reports_logs=request.reports_logs,
        grpc_listeners=request.grpc_listeners,
        certificate_ends_at_ms=request.certificate_ends_at_ms,
        registry_urls=request.registry_urls,
    )
    if known is not None:
        broker = replace(broker, draining=known.draining, demotion=known.demotion)
    if known is not None and same_incarnation:
        broker = replace(broker, fenced=known.fenced, shutting_down=known.shutting_down)
    last: list[MetadataRecord] = []
    if broker != known:
        last.append(records.broker_registered(broker, clean_shutdown=request.clean_shutdown))
    if known is None:
        last.extend(goals_of_new_broker(state.image, request.broker_id))
    last.extend(goals_after_broker_change(state.image, broker, rules))
    admitted = state.image.voters.get(request.broker_id)
    if _is_voter(state, request) and admitted != request.directory_id:
        last.append(records.voter_admitted(request.broker_id, request.directory_id))
    steps: list[Step] = []
    if not same_incarnation:
        steps.extend(_new_incarnation_steps(state, request, rules))
    return decided(state, epoch, *steps, *([tuple(last)] if last else []))


def _new_incarnation_steps(
    state: MetadataState, request: RegisterBroker, rules: ElectionRules
) -> Iterator[Step]:
    broker = request.broker_id
    known = state.image.brokers.get(broker)
    # An empty id is of the first version, or not set yet: nothing to compare.
    new_directory = (
        known is not None
        and bool(known.directory_id and request.directory_id)
        and known.directory_id != request.directory_id
        and not request.copied_from
    )
    if new_directory:
        after = after_loss
    elif request.clean_shutdown:
        after = after_fencing
    else:
        after = after_unclean_restart
    available = available_brokers(state.image).without(broker)
    return partition_steps(
        state,
        rules,
        lambda partition, rules: after(partition, broker, available=available, rules=rules),
    )


def _is_voter(state: MetadataState, request: RegisterBroker) -> bool:
    """The founders are not in the metadata, so they say so themselves."""
    voter_ids = state.image.voter_ids
    return request.broker_id in voter_ids if voter_ids else request.voter


def _check_identity(state: MetadataState, request: RegisterBroker) -> None:
    """Check that the broker is of this cluster and, if it votes, that it has its memory."""
    image = state.image
    if image.cluster_id and request.cluster_id and request.cluster_id != image.cluster_id:
        raise InconsistentClusterIdError(
            f"broker {request.broker_id} belongs to cluster {request.cluster_id[:100]!r}, but this "
            f"is cluster {image.cluster_id!r}; check its data directory and its peers"
        )
    if request.metadata_level < image.metadata_level:
        raise UnsupportedVersionError(
            f"broker {request.broker_id} runs Ottla {request.version[:100] or 'unknown'}, but the "
            f"cluster is at metadata level {image.metadata_level}, which needs "
            f"{VERSIONS[image.metadata_level]} or later; start the broker with that version"
        )
    admitted = image.voters.get(request.broker_id)
    is_voter = _is_voter(state, request)
    if is_voter and admitted not in (None, request.directory_id) and not request.copied_from:
        # The quorum's handshake rejects such a voter first, and says how to readmit it.
        raise InconsistentVoterSetError(
            f"voter {request.broker_id} has data directory {request.directory_id.hex()}, but its "
            f"votes are in {admitted.hex()}; restore that directory or, if it is lost, readmit "
            "the voter"
        )


def _check_registration(state: MetadataState, request: RegisterBroker) -> None:
    _check_identity(state, request)
    check_not_removed(state.image, request.broker_id, request.host[:BROKER_HOST_CHARACTERS_MAX])
    known = state.image.brokers.get(request.broker_id)
    moved = (
        known is not None
        and known.incarnation_id == request.incarnation_id
        and known.directory_id != request.directory_id
    )
    problems = {
        f"id {request.broker_id} is not from 0 to {BROKER_ID_MAX}": not (
            0 <= request.broker_id <= BROKER_ID_MAX
        ),
        f"incarnation id has {len(request.incarnation_id)} bytes, not {INCARNATION_ID_BYTES}": (
            len(request.incarnation_id) != INCARNATION_ID_BYTES
        ),
        f"host has {len(request.host)} characters, not 1 to {BROKER_HOST_CHARACTERS_MAX}": not (
            0 < len(request.host) <= BROKER_HOST_CHARACTERS_MAX
        ),
        f"port {request.grpc_port} is not from 1 to {PORT_MAX}": not (
            0 < request.grpc_port <= PORT_MAX
        ),
        f"rack has {len(request.rack)} characters, more than {BROKER_RACK_CHARACTERS_MAX}": (
            len(request.rack) > BROKER_RACK_CHARACTERS_MAX
        ),
        f"directory id has {len(request.directory_id)} bytes, not {DIRECTORY_ID_BYTES}": (
            len(request.directory_id) != DIRECTORY_ID_BYTES
            and (_is_voter(state, request) or request.directory_id != b"")
        ),
        f"version has more than {BROKER_VERSION_CHARACTERS_MAX} characters": (
            len(request.version) > BROKER_VERSION_CHARACTERS_MAX
        ),
        "listeners are invalid": not (
            _are_listeners(request.listeners) and _are_endpoints(request.grpc_listeners)
        ),
        "schema registry URLs are too many or too long": (
            len(request.registry_urls) > BROKER_LISTENERS_MAX
            or any(
                len(name + url) > REGISTRY_URL_CHARACTERS_MAX for name, url in request.registry_urls
            )
        ),
        "directory has changed since this process last registered": moved,
        f"cluster has reached the limit of {BROKERS_MAX} brokers": (
            known is None and len(state.image.brokers) >= BROKERS_MAX
        ),
    }
    for problem, found in problems.items():
        if found:
            raise InvalidRequestError(f"a broker cannot register: its {problem}")


def _are_listeners(listeners: Sequence[BrokerListener]) -> bool:
    return _are_endpoints(listeners) and all(
        listener.security_protocol in SECURITY_PROTOCOLS for listener in listeners
    )


def _are_endpoints(listeners: Sequence[BrokerListener] | Sequence[GrpcEndpoint]) -> bool:
    """Return whether clients could get them: a few, each with a name of its own."""
    return len({listener.name for listener in listeners}) == len(
        listeners
    ) <= BROKER_LISTENERS_MAX and all(
        0 < len(listener.name) <= BROKER_LISTENER_NAME_CHARACTERS_MAX
        and 0 < len(listener.host) <= BROKER_HOST_CHARACTERS_MAX
        and 0 < listener.port <= PORT_MAX
        for listener in listeners
    )
