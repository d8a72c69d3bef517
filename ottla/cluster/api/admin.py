"""The interfaces and values of the administrative services: settings, and replica placement."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol

from msgspec import Struct

from ottla.common.config.topic_setting import SettingType
from ottla.controller.requests import QuotaChanges, Reassignment, TypedRequest
from ottla.model.administration import (
    ConfigChange,
    ConfigEntry,
    ConfigResource,
    ConfigSource,
    PlannedMove,
    QuorumDescription,
)
from ottla.model.errors import InvalidRequestError, Result
from ottla.model.ids import BrokerId, MetadataOffset, TopicPartition
from ottla.model.limits import TOPICS_PER_REQUEST_MAX

# --- Configuration --------------------------------------------------------------------


class ConfigSynonym(Struct, frozen=True):
    """A place where a setting could have its value from, and what is set there."""

    key: str
    value: str
    source: ConfigSource


@dataclass(frozen=True, slots=True)
class DescribedConfig(ConfigEntry):
    """One setting, with what Kafka's tools show of it."""

    type: SettingType
    synonyms: Sequence[ConfigSynonym]
    """Every place where it is set, the one that counts first; the default is among them."""


def check_resource_count(count: int) -> None:
    """Reject a request for the settings of too many resources."""
    if count > TOPICS_PER_REQUEST_MAX:
        raise InvalidRequestError(
            f"the request has {count} resources; specify at most {TOPICS_PER_REQUEST_MAX}"
        )


class ConfigsService(Protocol):
    """Describes and changes settings."""

    def describe_configs(
        self, resources: Sequence[tuple[ConfigResource, Sequence[str]]]
    ) -> list[Result[Sequence[DescribedConfig]]]:
        """Settings of each resource: those with the keys given, or all."""

    def describe_new_topic(self, configs: Mapping[str, str]) -> Sequence[DescribedConfig]:
        """All settings of a topic that sets ``configs``, whether or not there is such a topic."""

    async def alter_configs(
        self,
        resources: Sequence[tuple[ConfigResource, Sequence[ConfigChange]]],
        *,
        validate_only: bool,
        replaces: bool = False,
    ) -> list[Result[None]]:
        """Make all changes of a resource, or none of them.

        With ``replaces`` the settings that are not named go back to their defaults.
        """


# --- Administration of the cluster -------------------------------------------------------


class MetadataPosition(NamedTuple):
    """How far a broker is in the metadata log; times are wall times of the controller."""

    broker_id: BrokerId
    metadata_offset: MetadataOffset
    """The last entry that it has."""
    heard_at_ms: int
    caught_up_at_ms: int
    """The last time at which the node was known to have every entry."""


@dataclass(frozen=True, slots=True)
class DescribedQuorum(QuorumDescription):
    """The metadata quorum, as this broker sees it."""

    positions: Sequence[MetadataPosition] = ()
    """The positions of all brokers, as the controller last sent them; empty without one."""


class AdministrationService(Protocol):
    """Changes who serves what. The controller decides which changes are allowed."""

    async def submit[Answer](self, request: TypedRequest[Answer]) -> Answer:
        """Send a request to the controller, and return its response.

        Only the types in :mod:`ottla.cluster.api.admin_requests` are accepted. Each documents its
        errors.
        """

    def describe_quorum(self) -> DescribedQuorum:
        """Describe the metadata quorum."""

    async def reassign(
        self, partitions: Sequence[Reassignment], *, keeps_replication_factor: bool = False
    ) -> list[tuple[TopicPartition, Result[None]]]:
        """Begin to move each partition to other brokers, or cancel that."""

    async def plan_rebalancing(self, draining: Collection[BrokerId]) -> list[PlannedMove]:
        """Return what to move so that every broker has its share, and those ``draining`` nothing.

        Raises :exc:`BrokerIdNotRegisteredError` for a broker that is not there.
        """

    async def elect_leaders(
        self,
        partitions: Sequence[TopicPartition],
        *,
        unclean: bool,
        leader: BrokerId | None = None,
    ) -> list[tuple[TopicPartition, Result[None]]]:
        """Elect a leader for each partition; none named: for all that need it."""

    async def add_voter(self, broker_id: BrokerId) -> Sequence[BrokerId]:
        """Make a broker a voter, unless it is one; return the voters."""

    async def remove_voter(self, broker_id: BrokerId) -> Sequence[BrokerId]:
        """Make a voter an observer, unless it is one; return the voters."""

    async def alter_client_quotas(
        self, entities: Sequence[QuotaChanges], *, validate_only: bool
    ) -> list[Result[None]]:
        """Change what clients may send and receive."""
