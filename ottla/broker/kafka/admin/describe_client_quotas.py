"""``DescribeClientQuotas``: the quotas of the entities that match a filter (KIP-546).

A filter has one component per entity type, which matches a name, the default, or any. In strict
mode, a matching entity has these types and no others.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from ottla.broker.kafka.admin.quota_entities import IP, KINDS, pairs_of
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import Services
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.describe_client_quotas import (
    ComponentData,
    DescribeClientQuotasRequest,
    DescribeClientQuotasResponse,
    EntityData,
    EntryData,
    ValueData,
)
from ottla.model.acls import CLUSTER, Operation
from ottla.model.errors import InvalidRequestError, OttlaError, UnsupportedVersionError
from ottla.model.image import QuotaEntity
from ottla.model.multimap import MultiMap
from ottla.model.shared_map import changed_keys

_EXACT: Final = 0
_DEFAULT: Final = 1
_ANY: Final = 2

_Names = Mapping[str, str | None]


class DescribeClientQuotasHandler:
    api = Api(ApiKey.DESCRIBE_CLIENT_QUOTAS, 0, 1)

    def __init__(self, services: Services) -> None:
        self._access = services.access
        self._cluster = services.cluster
        self._quotas: Mapping[QuotaEntity, Mapping[str, float]] = {}
        self._entities: MultiMap[tuple[str, str | None], QuotaEntity] = MultiMap()
        """The entities of ``_quotas``, indexed by each of their pairs of a type and a name."""

    async def __call__(
        self, _context: RequestContext, request: DescribeClientQuotasRequest
    ) -> DescribeClientQuotasResponse:
        """Answer from this broker's metadata."""
        try:
            self._access.check(Operation.DESCRIBE_CONFIGS, CLUSTER)
            _check_filter(request.components)
        except OttlaError as error:
            return DescribeClientQuotasResponse(error_code=error.code, error_message=str(error))
        quotas = self._cluster.image.client_quotas
        return DescribeClientQuotasResponse(
            entries=[
                EntryData(
                    entity=[
                        EntityData(entity_type=kind, entity_name=name)
                        for kind, name in pairs_of(entity)
                    ],
                    values=[
                        ValueData(key=key, value=value) for key, value in quotas[entity].items()
                    ],
                )
                for entity in self._candidates(quotas, request.components)
                if _passes(dict(pairs_of(entity)), request)
            ]
        )

    def _candidates(
        self, quotas: Mapping[QuotaEntity, Mapping[str, float]], components: list[ComponentData]
    ) -> Iterable[QuotaEntity]:
        named = [(each.entity_type, each.match) for each in components if each.match_type != _ANY]
        if not named:
            return quotas
        before, self._quotas = self._quotas, quotas
        for entity in changed_keys(before, quotas):
            for pair in pairs_of(entity):
                if entity in quotas:
                    self._entities.add(pair, entity)
                else:
                    self._entities.discard(pair, entity)
        return min((self._entities.of([pair]) for pair in named), key=len)


def _passes(names: _Names, request: DescribeClientQuotasRequest) -> bool:
    if request.strict and len(names) != len(request.components):
        return False
    return all(_matches(names, component) for component in request.components)


def _matches(names: _Names, component: ComponentData) -> bool:
    if component.entity_type not in names:
        return False
    # The default is matched by its name, which is null.
    return component.match_type == _ANY or names[component.entity_type] == component.match


def _check_filter(components: list[ComponentData]) -> None:
    kinds = [component.entity_type for component in components]
    if len(set(kinds)) != len(kinds):
        raise InvalidRequestError("the filter has two components of the same type; use one")
    if IP in kinds and len(kinds) > 1:
        raise InvalidRequestError(f"a filter for {IP} can have no other component")
    for component in components:
        if not component.entity_type:
            raise InvalidRequestError("a component of the filter has an empty type")
        if component.entity_type not in KINDS:
            raise UnsupportedVersionError(
                f"there are no quotas for entity type {component.entity_type[:100]!r}; specify one "
                f"of {', '.join(KINDS)}"
            )
        if component.match_type not in {_EXACT, _DEFAULT, _ANY}:
            raise InvalidRequestError(f"unknown match type {component.match_type}")
        if (component.match is None) == (component.match_type == _EXACT):
            raise InvalidRequestError(
                f"a component for {component.entity_type} must have a name if, and only if, its "
                f"match type is exact ({_EXACT})"
            )
