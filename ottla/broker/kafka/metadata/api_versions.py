"""``ApiVersions``: the supported requests and versions, which every client asks for first.

The response must be readable by a client that is newer than the broker. An unsupported version gets
a version 0 response with UNSUPPORTED_VERSION and the whole table, so that the client can retry with
a supported one (KIP-511). A request may name the broker and cluster that it expects; if they
differ, as when addresses are reused, the client must bootstrap again (KIP-1242). The response also
lists features. Clients use only ``transaction.version``, which says whether each transaction has
its own epoch.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from ottla.broker.kafka.handling import RequestContext, ServedApi
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.api_versions import (
    ApiVersion,
    ApiVersionsRequest,
    ApiVersionsResponse,
    FinalizedFeatureKey,
    SupportedFeatureKey,
)
from ottla.model.errors import InvalidRequestError, UnsupportedVersionError
from ottla.model.ids import NO_BROKER, BrokerId

KAFKA_SOFTWARE_NAME_CHARACTERS_MAX: Final = 100
"""The longest client software name that is kept for diagnostics."""

VERSION_MAX: Final = 5
REBOOTSTRAP_REQUIRED: Final = 129
"""Kafka's code for a client that has reached another broker than it meant to."""

_SOFTWARE_VERSION: Final = 3
"""The first in which the client names its software."""
_FEATURES_FROM_ZERO_VERSION: Final = 4
"""Clients that ask in an earlier one cannot read a feature that begins at level 0 (KAFKA-17492)."""

_SOFTWARE = re.compile(
    rf"[A-Za-z0-9](?:[A-Za-z0-9.-]{{0,{KAFKA_SOFTWARE_NAME_CHARACTERS_MAX}}}[A-Za-z0-9])?\Z"
)

FIXED_FEATURES: Final = {"group.version": 1, "share.version": 2, "transaction.version": 2}
"""Kafka's features that have the same level in every cluster, whatever its metadata level."""


class Feature(NamedTuple):
    """What brokers of one cluster have agreed on, or could."""

    min_level: int
    max_level: int
    level: int
    """In force; 0: not at all."""


class Features(NamedTuple):
    """The features of a cluster, at one position of its metadata log."""

    epoch: int
    by_name: Mapping[str, Feature]


class ApiVersionsHandler:
    """Answers from the table of all APIs, itself included."""

    def __init__(
        self,
        apis: Sequence[ServedApi],
        features: Callable[[], Features],
        *,
        identity: Callable[[], tuple[str, BrokerId]],
    ) -> None:
        """Describe ``apis`` and ``features``; ``identity`` is of the cluster and of this broker."""
        self._features = features
        self._identity = identity
        self.api = ServedApi(
            api_key=ApiKey.API_VERSIONS, min_version=0, max_version=VERSION_MAX, handler=self.handle
        )
        self._versions = [
            ApiVersion(
                api_key=api.api_key,
                min_version=api.min_version
                if api.advertised_min_version is None
                else api.advertised_min_version,
                max_version=api.max_version,
            )
            for api in sorted((*apis, self.api), key=lambda api: api.api_key)
        ]

    def _is_meant(self, request: ApiVersionsRequest) -> bool:
        cluster_id, broker_id = self._identity()
        return (request.cluster_id, request.node_id) == (cluster_id, broker_id)

    async def handle(
        self, context: RequestContext, request: ApiVersionsRequest | None
    ) -> ApiVersionsResponse:
        """Answer; the request is ``None`` if its version is a newer one."""
        if request is None:
            return ApiVersionsResponse(
                error_code=UnsupportedVersionError.code, api_keys=self._versions
            )
        if context.api_version >= _SOFTWARE_VERSION and not (
            _SOFTWARE.match(request.client_software_name)
            and _SOFTWARE.match(request.client_software_version)
        ):
            return ApiVersionsResponse(error_code=InvalidRequestError.code)
        if (request.cluster_id is None) != (request.node_id == NO_BROKER):
            return ApiVersionsResponse(error_code=InvalidRequestError.code)
        if request.cluster_id is not None and not self._is_meant(request):
            return ApiVersionsResponse(error_code=REBOOTSTRAP_REQUIRED)
        features = self._features()
        return ApiVersionsResponse(
            api_keys=self._versions,
            supported_features=[
                SupportedFeatureKey(
                    name=name, min_version=feature.min_level, max_version=feature.max_level
                )
                for name, feature in features.by_name.items()
                if feature.min_level or context.api_version >= _FEATURES_FROM_ZERO_VERSION
            ],
            finalized_features_epoch=features.epoch,
            finalized_features=[
                FinalizedFeatureKey(
                    name=name, min_version_level=feature.level, max_version_level=feature.level
                )
                for name, feature in features.by_name.items()
                if feature.level
            ],
        )
