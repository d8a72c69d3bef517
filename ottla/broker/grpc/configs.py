"""``ottla.v1.Configs``: settings of topics, brokers and consumer groups."""

from typing import TYPE_CHECKING, cast

from ottla.broker.grpc.calls import Calls
from ottla.broker.grpc.guards import GuardedServices
from ottla.cluster.api.admin import DescribedConfig, check_resource_count
from ottla.cluster.api.services import Services
from ottla.common.grpc.errors import to_message
from ottla.common.runtime.scheduler import paced
from ottla.model.administration import (
    ConfigChange,
    ConfigOperation,
    ConfigResource,
    ConfigResourceType,
)
from ottla.model.errors import InvalidRequestError, OttlaError
from ottla.v1 import configs_pb2, configs_pb2_grpc

if TYPE_CHECKING:
    from ottla.common.grpc.errors import Context


class ConfigsServicer(configs_pb2_grpc.ConfigsServicer):
    """Translates; see ``proto/ottla/v1/configs.proto`` for what each method means."""

    def __init__(self, services: Services, calls: Calls) -> None:
        self._configs = services.configs
        self._guarded = GuardedServices(services)
        self._calls = calls

    async def DescribeConfigs(
        self, request: configs_pb2.DescribeConfigsRequest, context: Context
    ) -> configs_pb2.DescribeConfigsResponse:
        async with self._calls.call("DescribeConfigs", context):
            check_resource_count(len(request.resources))
            response = configs_pb2.DescribeConfigsResponse()
            async for requested in paced(request.resources):
                wanted = _resource(requested.resource), list(requested.keys)
                (result,) = self._configs.describe_configs([wanted])
                answer = response.resources.add(resource=requested.resource)
                if isinstance(result, OttlaError):
                    answer.error.CopyFrom(to_message(result))
                else:
                    answer.entries.extend([_entry(each) async for each in paced(result)])
            return response

    async def AlterConfigs(
        self, request: configs_pb2.AlterConfigsRequest, context: Context
    ) -> configs_pb2.AlterConfigsResponse:
        async with self._calls.call("AlterConfigs", context):
            results = await self._guarded.alter_configs(
                [
                    (
                        _resource(requested.resource),
                        [_change(change) for change in requested.changes],
                    )
                    for requested in request.resources
                ],
                validate_only=request.validate_only,
            )
            response = configs_pb2.AlterConfigsResponse()
            for requested, result in zip(request.resources, results, strict=True):
                answer = response.resources.add(resource=requested.resource)
                if result is not None:
                    answer.error.CopyFrom(to_message(result))
            return response


def _resource(resource: configs_pb2.ConfigResource) -> ConfigResource:
    try:
        return ConfigResource(ConfigResourceType(resource.type), resource.name)
    except ValueError:
        raise InvalidRequestError(
            f"{resource.name!r} has resource type {resource.type}, which has no settings; specify "
            "TOPIC (2), BROKER (4) or GROUP (32)"
        ) from None


def _change(change: configs_pb2.AlterConfigsRequest.Change) -> ConfigChange:
    try:
        operation = ConfigOperation(change.operation)
    except ValueError:
        raise InvalidRequestError(
            f"{change.key}: there is no operation {change.operation}; "
            "use SET, DELETE, APPEND or SUBTRACT"
        ) from None
    return ConfigChange(key=change.key, operation=operation, value=change.value)


def _entry(entry: DescribedConfig) -> configs_pb2.ConfigEntry:
    return configs_pb2.ConfigEntry(
        key=entry.key,
        value=entry.value,
        default_value=entry.default_value,
        source=cast("configs_pb2.ConfigEntry.Source", entry.source.value),
        read_only=entry.is_read_only,
        sensitive=entry.is_sensitive,
        documentation=entry.documentation,
        fallback_value=entry.fallback_value,
    )
