"""``UpdateFeatures``: raise the level of a feature of the cluster (KIP-584).

Levels can only be raised, because a lower level could not read what a higher one has written. The
response has the first error, if any, and up to version 1 also a result per feature.
"""

from typing import Final

from ottla.broker.kafka.handling import Api, RequestContext
from ottla.broker.kafka.metadata.api_versions import FIXED_FEATURES
from ottla.cluster.api.services import Services
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.update_features import (
    FeatureUpdateKey,
    UpdatableFeatureResult,
    UpdateFeaturesRequest,
    UpdateFeaturesResponse,
)
from ottla.controller.requests import SetFeatureLevel
from ottla.model.acls import CLUSTER, Operation
from ottla.model.errors import (
    ClusterAuthorizationError,
    InvalidRequestError,
    InvalidUpdateVersionError,
    OttlaError,
)

FEATURES_PER_REQUEST_MAX: Final = 100
"""Features in one UpdateFeatures request: many more than exist. Each is a request to the
controller.
"""

_ONE_RESULT_FROM: Final = 2
_UPGRADE_TYPES: Final = range(1, 4)
_UPGRADE_TYPE_FROM: Final = 1


class UpdateFeaturesHandler:
    api = Api(ApiKey.UPDATE_FEATURES, 0, 2)

    def __init__(self, services: Services) -> None:
        self._access = services.access
        self._administration = services.administration

    async def __call__(
        self, context: RequestContext, request: UpdateFeaturesRequest
    ) -> UpdateFeaturesResponse:
        """Check all of them, and then set them."""
        try:
            self._access.check(Operation.ALTER, CLUSTER)
        except ClusterAuthorizationError as error:
            return UpdateFeaturesResponse(error_code=error.code, error_message=str(error))
        if len(request.feature_updates) > FEATURES_PER_REQUEST_MAX:
            return UpdateFeaturesResponse(
                error_code=InvalidRequestError.code,
                error_message=f"update at most {FEATURES_PER_REQUEST_MAX} features at a time",
            )
        errors: list[OttlaError | None] = [
            await self._set(context, update, validate_only=True)
            for update in request.feature_updates
        ]
        first = next((error for error in errors if error is not None), None)
        if first is None and not request.validate_only:
            errors = [
                await self._set(context, update, validate_only=False)
                for update in request.feature_updates
            ]
            first = next((error for error in errors if error is not None), None)
        response = UpdateFeaturesResponse(
            error_code=0 if first is None else first.code,
            error_message=None if first is None else str(first),
        )
        if context.api_version < _ONE_RESULT_FROM:
            response.results = [
                UpdatableFeatureResult(
                    feature=update.feature,
                    # None is set unless all can be.
                    error_code=0 if first is None else (error or first).code,
                    error_message=None if first is None else str(error or first),
                )
                for update, error in zip(request.feature_updates, errors, strict=True)
            ]
        return response

    async def _set(
        self, context: RequestContext, update: FeatureUpdateKey, *, validate_only: bool
    ) -> OttlaError | None:
        """Set one, or only check it; return what is wrong with it."""
        if context.api_version >= _UPGRADE_TYPE_FROM and update.upgrade_type not in _UPGRADE_TYPES:
            return InvalidUpdateVersionError(
                f"feature {update.feature[:100]!r}: unsupported upgrade type "
                f"{update.upgrade_type}; use 1 (upgrade)"
            )
        if (level := FIXED_FEATURES.get(update.feature)) is not None:
            if update.max_version_level == level:
                return None
            return InvalidUpdateVersionError(
                f"feature {update.feature} is at level {level} in every cluster, and cannot be set "
                f"to {update.max_version_level}"
            )
        try:
            await self._administration.submit(
                SetFeatureLevel(
                    name=update.feature, level=update.max_version_level, validate_only=validate_only
                )
            )
        except InvalidRequestError as error:
            return InvalidUpdateVersionError(str(error))
        except OttlaError as error:
            return error
        return None
