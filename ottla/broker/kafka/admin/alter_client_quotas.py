"""``AlterClientQuotas``: sets and removes client quotas (KIP-546)."""

import re
from typing import Final

from ottla.broker.kafka.admin.quota_entities import entity_of
from ottla.broker.kafka.authorized_operations import rights_first
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import Services
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.alter_client_quotas import (
    AlterClientQuotasRequest,
    AlterClientQuotasResponse,
    RequestEntryData,
    ResponseEntityData,
    ResponseEntryData,
)
from ottla.controller.requests import QuotaChanges
from ottla.model.acls import Operation
from ottla.model.errors import InvalidRequestError, OttlaError, Result
from ottla.model.ip_addresses import parse_address

_HOST: Final = re.compile(r"[\w.-]+")


class AlterClientQuotasHandler:
    api = Api(ApiKey.ALTER_CLIENT_QUOTAS, 0, 1)

    def __init__(self, services: Services) -> None:
        self._access = services.access
        self._administration = services.administration

    async def __call__(
        self, _context: RequestContext, request: AlterClientQuotasRequest
    ) -> AlterClientQuotasResponse:
        """Make all changes of an entity, or none of them."""
        answers = [_answer(entry) for entry in request.entries]
        wanted: list[tuple[ResponseEntryData, QuotaChanges]] = []
        for entry, answer in zip(request.entries, answers, strict=True):
            try:
                wanted.append((answer, _changes(entry)))
            except OttlaError as error:
                _fill(answer, rights_first(self._access, Operation.ALTER_CONFIGS, error))
        try:
            results: list[Result[None]] = await self._administration.alter_client_quotas(
                [changes for _, changes in wanted], validate_only=request.validate_only
            )
        except OttlaError as error:
            results = [error for _ in wanted]
        for (answer, _), result in zip(wanted, results, strict=True):
            _fill(answer, result)
        return AlterClientQuotasResponse(entries=answers)


def _changes(entry: RequestEntryData) -> QuotaChanges:
    changes = {op.key: None if op.remove else op.value for op in entry.ops}
    if len(changes) != len(entry.ops):
        raise InvalidRequestError("the request changes a quota of an entity twice; change it once")
    pairs = ((part.entity_type, part.entity_name) for part in entry.entity)
    entity = entity_of(pairs)
    # Kafka accepts host names too. Whatever is stored can be removed.
    is_set = any(value is not None for value in changes.values())
    if is_set and entity.ip and not parse_address(entity.ip) and not _HOST.fullmatch(entity.ip):
        raise InvalidRequestError(
            f"{entity.ip[:100]!r} is not an IP address; specify a single address"
        )
    return QuotaChanges(entity=entity, changes=changes)


def _answer(entry: RequestEntryData) -> ResponseEntryData:
    return ResponseEntryData(
        entity=[
            ResponseEntityData(entity_type=part.entity_type, entity_name=part.entity_name)
            for part in entry.entity
        ]
    )


def _fill(answer: ResponseEntryData, result: Result[None]) -> None:
    if result is not None:
        answer.error_code = result.code
        answer.error_message = str(result)
