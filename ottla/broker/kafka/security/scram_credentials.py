"""``DescribeUserScramCredentials`` and ``AlterUserScramCredentials``: users with passwords.

Tools that show a user's quotas also send these requests, and fail if they are not supported.
"""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager

from ottla.broker.kafka.authorized_operations import rights_first
from ottla.broker.kafka.handling import Api, RequestContext
from ottla.cluster.api.services import Services
from ottla.common.security.passwords import credential_of_salted
from ottla.common.security.session import SaslSession
from ottla.common.wire.api_keys import ApiKey
from ottla.common.wire.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    AlterUserScramCredentialsResult,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)
from ottla.common.wire.messages.describe_user_scram_credentials import (
    CredentialInfo,
    DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult,
)
from ottla.controller.requests import CredentialChange
from ottla.model.acls import Operation
from ottla.model.errors import (
    DuplicateResourceError,
    OttlaError,
    ResourceNotFoundError,
    UnsupportedMechanismError,
)
from ottla.model.users import ScramMechanism


class DescribeUserScramCredentialsHandler:
    api = Api(ApiKey.DESCRIBE_USER_SCRAM_CREDENTIALS, 0, 0)

    def __init__(self, services: Services) -> None:
        self._access = services.access

    async def __call__(
        self, _context: RequestContext, request: DescribeUserScramCredentialsRequest
    ) -> DescribeUserScramCredentialsResponse:
        """Describe the users named, or all that have passwords."""
        try:
            users = self._access.list_users({each.name for each in request.users or ()})
        except OttlaError as error:
            return DescribeUserScramCredentialsResponse(
                error_code=error.code,
                error_message=str(error),
                results=[
                    DescribeUserScramCredentialsResult(user=each.name, error_code=error.code)
                    for each in request.users or ()
                ],
            )
        counts = Counter(each.name for each in request.users or ())
        return DescribeUserScramCredentialsResponse(
            results=[_described(name, users.get(name), counts[name]) for name in (counts or users)]
        )


class AlterUserScramCredentialsHandler:
    api = Api(ApiKey.ALTER_USER_SCRAM_CREDENTIALS, 0, 0)

    def __init__(self, services: Services) -> None:
        self._access = services.access

    async def __call__(
        self, context: RequestContext, request: AlterUserScramCredentialsRequest
    ) -> AlterUserScramCredentialsResponse:
        """Change all credentials of a user that the request names, or none of them."""
        errors: dict[str, OttlaError] = {}
        changes: list[CredentialChange] = []
        everything: list[ScramCredentialDeletion | ScramCredentialUpsertion] = [
            *request.deletions,
            *request.upsertions,
        ]
        for wanted in everything:
            errors.setdefault(wanted.name, _DONE)
            try:
                changes.append(_change(wanted))
            except OttlaError as error:
                errors[wanted.name] = rights_first(self._access, Operation.ALTER, error)
        possible = [change for change in changes if errors[change.user] is _DONE]
        try:
            with _changing_passwords(context.connection.sasl):
                results = await self._access.alter_users(possible)
        except OttlaError as error:
            errors.update((change.user, error) for change in possible)
        else:
            for change, result in zip(possible, results, strict=True):
                if result.error is not None:
                    errors[change.user] = result.error
        return AlterUserScramCredentialsResponse(
            results=[
                AlterUserScramCredentialsResult(user=user)
                if error is _DONE
                else AlterUserScramCredentialsResult(
                    user=user, error_code=error.code, error_message=str(error)
                )
                for user, error in errors.items()
            ]
        )


_DONE = OttlaError()
"""No error, where one is expected."""


@contextmanager
def _changing_passwords(session: SaslSession | None) -> Iterator[None]:
    if session is not None:
        session.changes_passwords = True
    try:
        yield
    finally:
        if session is not None:
            session.changes_passwords = False


def _described(
    user: str, mechanisms: dict[ScramMechanism, int] | None, count: int
) -> DescribeUserScramCredentialsResult:
    error: OttlaError | None = None
    if count > 1:
        error = DuplicateResourceError(f"the request has user {user[:100]!r} {count} times")
    elif mechanisms is None:
        error = ResourceNotFoundError(f"user {user[:100]!r} has no SCRAM credentials")
    if error is not None:
        return DescribeUserScramCredentialsResult(
            user=user, error_code=error.code, error_message=str(error)
        )
    return DescribeUserScramCredentialsResult(
        user=user,
        credential_infos=[
            CredentialInfo(mechanism=mechanism, iterations=iterations)
            for mechanism, iterations in (mechanisms or {}).items()
        ],
    )


def _change(wanted: ScramCredentialDeletion | ScramCredentialUpsertion) -> CredentialChange:
    try:
        mechanism = ScramMechanism(wanted.mechanism)
    except ValueError:
        raise UnsupportedMechanismError(
            f"{wanted.mechanism} is not a SCRAM mechanism; use 1 (SCRAM-SHA-256) or 2 "
            "(SCRAM-SHA-512)"
        ) from None
    if isinstance(wanted, ScramCredentialDeletion):
        return CredentialChange(user=wanted.name, mechanism=mechanism)
    return CredentialChange(
        user=wanted.name,
        mechanism=mechanism,
        credential=credential_of_salted(
            bytes(wanted.salted_password), mechanism, bytes(wanted.salt), wanted.iterations
        ),
    )
