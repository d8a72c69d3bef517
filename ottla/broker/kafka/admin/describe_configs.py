"""``DescribeConfigs``: the settings of topics and of this broker, with their sources.

A broker's log is described as one logger, ``root``, whose level is that of ``diagnostics.level``.

The internal topics of stream applications and of Kafka Connect also state the brokers' gRPC
addresses. An application or a loader that has only a Kafka address needs them for erasures, and may
describe no other resource.
"""

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from ottla.broker.kafka.admin.config_entries import (
    BROKER_LOGGER,
    TYPE_CODES,
    WITHOUT_SETTINGS,
    resource_of,
)
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.admin import DescribedConfig
from ottla.cluster.api.services import Services
from ottla.common.config.addresses import Address
from ottla.common.config.topic_settings import LEARNED_KEYS
from ottla.common.runtime.scheduler import paced
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
    DescribeConfigsResult,
    DescribeConfigsSynonym,
)
from ottla.model.acls import CLUSTER, Operation
from ottla.model.administration import ConfigResource, ConfigResourceType, ConfigSource
from ottla.model.contract import CONTRACT_CLIENT_ID, CONTRACT_ENTRY
from ottla.model.derived_topics import GRPC_SERVERS, has_internal_keys
from ottla.model.errors import (
    InvalidRequestError,
    OttlaError,
    ResourceNotFoundError,
    Result,
)

DESCRIBED_RESOURCES_MAX: Final = 10_000
"""Resources in one Kafka DescribeConfigs request. Tools request the settings of all topics."""


_LOG_LEVEL: Final = "diagnostics.level"
_ROOT_LOGGER: Final = "root"
_LOGGER_SOURCE: Final = 6
_TYPE_UNKNOWN: Final = 0


class DescribeConfigsHandler:
    api = Api(ApiKey.DESCRIBE_CONFIGS, 1, 4)

    def __init__(self, services: Services) -> None:
        self._access = services.access
        self._configs = services.configs
        self._contracts = services.contracts
        self._cluster = services.cluster

    async def __call__(
        self, context: RequestContext, request: DescribeConfigsRequest
    ) -> DescribeConfigsResponse:
        """Answer for each resource, with a break for others among many."""
        response = DescribeConfigsResponse()
        async for resource in paced(request.resources[:DESCRIBED_RESOURCES_MAX]):
            response.results.append(result := self._answer(context, resource, request))
            if context.client_id == CONTRACT_CLIENT_ID and not result.error_code:
                await self._add_contract(result)
        for resource in request.resources[DESCRIBED_RESOURCES_MAX:]:
            response.results.append(_too_many(resource))
        return response

    async def _add_contract(self, result: DescribeConfigsResult) -> None:
        if self._contracts is None or result.resource_type != ConfigResourceType.TOPIC.value:
            return
        try:
            contract = await self._contracts.contract(result.resource_name, "key")
        except OttlaError as error:
            result.error_code, result.error_message = error.code, str(error)
            return
        entry = DescribeConfigsResourceResult(
            name=CONTRACT_ENTRY,
            value=msgspec.json.encode(contract).decode(),
            read_only=True,
            config_source=ConfigSource.DEFAULT_CONFIG.value,
        )
        result.configs = [*result.configs, entry]

    def _answer(
        self,
        context: RequestContext,
        requested: DescribeConfigsResource,
        request: DescribeConfigsRequest,
    ) -> DescribeConfigsResult:
        result = DescribeConfigsResult(
            resource_type=requested.resource_type, resource_name=requested.resource_name
        )
        try:
            result.configs = self._described(requested, request)
            if _states_grpc_servers(requested):
                result.configs.append(self._grpc_servers(context.connection.listener))
        except OttlaError as error:
            # A broker that is not this one is a request gone astray; Kafka has no code for it.
            code = InvalidRequestError.code if isinstance(error, ResourceNotFoundError) else None
            result.error_code = error.code if code is None else code
            result.error_message = str(error)
        return result

    def _described(
        self, requested: DescribeConfigsResource, request: DescribeConfigsRequest
    ) -> list[DescribeConfigsResourceResult]:
        if requested.resource_type in WITHOUT_SETTINGS:
            self._access.check(Operation.DESCRIBE_CONFIGS, CLUSTER)
            if not requested.resource_name:
                raise InvalidRequestError("the resource name is empty; specify a name")
            return []
        keys = requested.configuration_keys
        if requested.resource_type == BROKER_LOGGER:
            return list(self._loggers(requested.resource_name, keys))
        resource = resource_of(requested.resource_type, requested.resource_name)
        return [_entry(entry, request) for entry in self._entries(resource, keys or ())]

    def _grpc_servers(self, listener: str) -> DescribeConfigsResourceResult:
        endpoints = (each.grpc_endpoint(listener) for each in self._cluster.image.brokers.values())
        return DescribeConfigsResourceResult(
            name=GRPC_SERVERS,
            value=",".join(str(Address(each.host, each.port)) for each in endpoints),
            config_source=ConfigSource.DEFAULT_CONFIG.value,
            read_only=True,
            config_type=_TYPE_UNKNOWN,
        )

    def _loggers(
        self, broker: str, keys: Sequence[str] | None
    ) -> Iterable[DescribeConfigsResourceResult]:
        if not broker:
            raise InvalidRequestError("loggers belong to one broker; specify its id")
        (level,) = self._entries(ConfigResource(ConfigResourceType.BROKER, broker), [_LOG_LEVEL])
        if not keys or _ROOT_LOGGER in keys:
            yield DescribeConfigsResourceResult(
                name=_ROOT_LOGGER,
                value=level.value.upper().replace("WARNING", "WARN"),
                config_source=_LOGGER_SOURCE,
                read_only=True,
                config_type=_TYPE_UNKNOWN,
            )

    def _entries(self, resource: ConfigResource, keys: Sequence[str]) -> Sequence[DescribedConfig]:
        (result,) = self._configs.describe_configs([(resource, keys)])
        return _or_raise(result)


def _states_grpc_servers(requested: DescribeConfigsResource) -> bool:
    is_topic = requested.resource_type == ConfigResourceType.TOPIC.value
    is_whole = not requested.configuration_keys
    name = requested.resource_name
    return is_topic and is_whole and (has_internal_keys(name) or name.startswith("connect-"))


def _too_many(requested: DescribeConfigsResource) -> DescribeConfigsResult:
    return DescribeConfigsResult(
        error_code=InvalidRequestError.code,
        error_message=f"specify at most {DESCRIBED_RESOURCES_MAX} resources at a time",
        resource_type=requested.resource_type,
        resource_name=requested.resource_name,
    )


def _or_raise(result: Result[Sequence[DescribedConfig]]) -> Sequence[DescribedConfig]:
    if isinstance(result, OttlaError):
        raise result
    return result


def _entry(
    entry: DescribedConfig, request: DescribeConfigsRequest
) -> DescribeConfigsResourceResult:
    synonyms = entry.synonyms if request.include_synonyms else ()
    # Tools copy a topic's own settings to Kafka, which rejects these, or report them as drift.
    source = ConfigSource.DEFAULT_CONFIG if entry.key in LEARNED_KEYS else entry.source
    return DescribeConfigsResourceResult(
        name=entry.key,
        value=None if entry.is_sensitive else entry.value,
        read_only=entry.is_read_only,
        config_source=source.value,
        is_sensitive=entry.is_sensitive,
        synonyms=[
            DescribeConfigsSynonym(
                name=synonym.key,
                value=None if entry.is_sensitive else synonym.value,
                source=synonym.source.value,
            )
            for synonym in synonyms
        ],
        config_type=TYPE_CODES[entry.type],
        documentation=entry.documentation if request.include_documentation else None,
    )
