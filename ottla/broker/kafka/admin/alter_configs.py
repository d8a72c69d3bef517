"""``AlterConfigs`` and ``IncrementalAlterConfigs``: change settings (KIP-339).

``AlterConfigs`` replaces all of a resource's settings with those in the request.
``IncrementalAlterConfigs``, which current clients use, changes only the given settings and can edit
lists. Both are atomic for each resource.
"""

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from ottla.broker.kafka.admin.config_entries import (
    BROKER_LOGGER,
    WITHOUT_SETTINGS,
    change_of,
    check_alterable,
)
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import Services
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.alter_configs import (
    AlterConfigsRequest,
    AlterConfigsResourceResponse,
    AlterConfigsResponse,
)
from ottla.common.wire.messages.incremental_alter_configs import (
    AlterConfigsResourceResponse as IncrementalAlterConfigsResourceResponse,
)
from ottla.common.wire.messages.incremental_alter_configs import (
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from ottla.model.acls import CLUSTER, Operation
from ottla.model.administration import ConfigChange, ConfigOperation, ConfigResource
from ottla.model.errors import InvalidRequestError, OttlaError, Result


class Change(NamedTuple):
    """One change of a setting as a client sent it."""

    key: str
    operation: int
    value: str | None


class Alteration(NamedTuple):
    """What a client wants for one resource."""

    type_code: int
    name: str
    changes: Sequence[Change]


class AlterConfigsHandler:
    api = Api(ApiKey.ALTER_CONFIGS, 0, 2)

    def __init__(self, services: Services) -> None:
        self._services = services

    async def __call__(
        self, _context: RequestContext, request: AlterConfigsRequest
    ) -> AlterConfigsResponse:
        """Replace all settings of each resource."""
        set_to = ConfigOperation.SET.value
        wanted = [
            Alteration(
                resource.resource_type,
                resource.resource_name,
                [Change(config.name, set_to, config.value) for config in resource.configs],
            )
            for resource in request.resources
        ]
        answers = await _alter(
            self._services, wanted, validate_only=request.validate_only, replaces=True
        )
        return AlterConfigsResponse(
            responses=[AlterConfigsResourceResponse(**answer._asdict()) for answer in answers]
        )


class IncrementalAlterConfigsHandler:
    api = Api(ApiKey.INCREMENTAL_ALTER_CONFIGS, 0, 1)

    def __init__(self, services: Services) -> None:
        self._services = services

    async def __call__(
        self, _context: RequestContext, request: IncrementalAlterConfigsRequest
    ) -> IncrementalAlterConfigsResponse:
        """Change some settings of each resource."""
        wanted = [
            Alteration(
                resource.resource_type,
                resource.resource_name,
                [
                    Change(config.name, config.config_operation, config.value)
                    for config in resource.configs
                ],
            )
            for resource in request.resources
        ]
        answers = await _alter(
            self._services, wanted, validate_only=request.validate_only, replaces=False
        )
        return IncrementalAlterConfigsResponse(
            responses=[
                IncrementalAlterConfigsResourceResponse(**answer._asdict()) for answer in answers
            ]
        )


class _Answer(NamedTuple):
    """The fields of either response for one resource."""

    resource_type: int
    resource_name: str
    error_code: int
    error_message: str | None


async def _alter(
    services: Services,
    alterations: Sequence[Alteration],
    *,
    validate_only: bool,
    replaces: bool,
) -> list[_Answer]:
    """Make the changes; a resource that the request names twice is refused, and answered once."""
    results: dict[tuple[int, str], Result[None]] = {}
    wanted: list[tuple[ConfigResource, Sequence[ConfigChange]]] = []
    counts = Counter((requested.type_code, requested.name) for requested in alterations)
    named = {(requested.type_code, requested.name): requested for requested in alterations}
    for place, requested in named.items():
        try:
            _check_once(requested, counts[place])
            if requested.type_code in WITHOUT_SETTINGS or (
                requested.type_code == BROKER_LOGGER and not replaces
            ):
                services.access.check(Operation.ALTER_CONFIGS, CLUSTER)
            resource = check_alterable(requested.type_code, requested.name)
            wanted.append((resource, [change_of(*change) for change in requested.changes]))
        except OttlaError as error:
            results[place] = error
    try:
        done = await services.configs.alter_configs(
            wanted, validate_only=validate_only, replaces=replaces
        )
    except OttlaError as error:
        done = [error for _ in wanted]
    for (resource, _), result in zip(wanted, done, strict=True):
        results[resource.type.value, resource.name] = result
    return [
        _Answer(*place, 0, None) if error is None else _Answer(*place, error.code, str(error))
        for place in named
        for error in (results[place],)
    ]


def _check_once(requested: Alteration, count: int) -> None:
    if count > 1:
        raise InvalidRequestError(
            f"the request has {requested.name[:100]!r} {count} times; specify it once"
        )
