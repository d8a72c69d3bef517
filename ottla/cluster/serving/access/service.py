"""The service for ACLs and passwords, and the function that puts all services under ACLs."""

from collections.abc import Collection, Sequence

from ottla.cluster.api.access import Caller
from ottla.cluster.api.metadata_cache import MetadataCache
from ottla.cluster.api.services import Services
from ottla.cluster.quorum.controller.client import ControllerClient
from ottla.cluster.quorum.controller.spreading import Spreading
from ottla.cluster.serving.access.administration import (
    AuthorizedAdministrationService,
    AuthorizedClusterService,
    AuthorizedConfigsService,
    AuthorizedTopicsService,
)
from ottla.cluster.serving.access.authorizer import Authorizer
from ottla.cluster.serving.access.coordination import (
    AuthorizedGroupsService,
    AuthorizedMarkersService,
    AuthorizedTransactionsService,
)
from ottla.cluster.serving.access.dead_letters import batches_refusal, record_refusal
from ottla.cluster.serving.access.delivery import AuthorizedDeliveryService
from ottla.cluster.serving.access.jobs import AuthorizedJobsService
from ottla.cluster.serving.access.records import (
    AuthorizedFetchService,
    AuthorizedOffsetsService,
    AuthorizedProducerIdsService,
    AuthorizedProduceService,
)
from ottla.cluster.serving.services.audit import record_change
from ottla.common.record.batch import RecordBatch
from ottla.common.record.builder import Headers
from ottla.common.security.access import Verdict
from ottla.controller.requests import (
    AclResult,
    AlterUserCredentials,
    CreateAcls,
    CredentialChange,
    DeleteAcls,
    TypedRequest,
)
from ottla.model.acls import CLUSTER, OPERATIONS, Acl, AclFilter, Operation, Resource
from ottla.model.errors import InvalidRequestError, SecurityDisabledError
from ottla.model.image import ClusterImage
from ottla.model.limits import ADMIN_TIMEOUT_DEFAULT_MS
from ottla.model.replacing import replace
from ottla.model.unmatchable import question_problem
from ottla.model.users import ScramMechanism, UserMechanism


class BrokerAccessService:
    """A broker's service for ACLs and passwords.

    See :class:`~ottla.cluster.api.access.AccessService`.
    """

    def __init__(
        self,
        controller: ControllerClient,
        metadata: MetadataCache,
        authorizer: Authorizer | None,
        spreading: Spreading | None = None,
    ) -> None:
        """Without an ``authorizer`` every caller may do everything, and there are no rules."""
        self._controller = controller
        self._metadata = metadata
        self._spreading = spreading
        self._authorizer = authorizer

    @property
    def is_enforced(self) -> bool:
        return self._authorizer is not None

    def operations(self, resource: Resource) -> frozenset[Operation]:
        if self._authorizer is None:
            return OPERATIONS[resource.type]
        return self._authorizer.operations(resource)

    def check(self, operation: Operation, resource: Resource) -> None:
        if self._authorizer is not None:
            self._authorizer.check(operation, resource)

    def check_record(self, topic: str, headers: Headers) -> None:
        if self._authorizer and (refusal := record_refusal(self._authorizer, topic, headers)):
            raise refusal

    async def check_batches(self, topic: str, batches: Sequence[RecordBatch]) -> None:
        authorizer = self._authorizer
        if authorizer and (refusal := await batches_refusal(authorizer, topic, batches)):
            raise refusal

    def whole_image(self, operation: Operation) -> ClusterImage:
        self.check(operation, CLUSTER)
        return self._metadata.image

    def test(self, caller: Caller, operation: Operation, resource: Resource) -> Verdict:
        authorizer = self._enforced(Operation.DESCRIBE)
        if problem := question_problem(resource.type, resource.name, operation, caller.host):
            raise InvalidRequestError(problem)
        return authorizer.rules.decide(*caller, operation, resource)

    def list_acls(self, which: AclFilter) -> list[Acl]:
        self._enforced(Operation.DESCRIBE)
        return self._metadata.image.acls.matching(which)

    async def create_acls(self, acls: Sequence[Acl]) -> Sequence[AclResult]:
        self._enforced(Operation.ALTER)
        results = await self._submit(CreateAcls(acls=tuple(acls)))
        for acl, result in zip(acls, results, strict=True):
            if result.error is None:
                record_change(f"added the rule: {acl}")
        await self._wait_in_force()
        return results

    async def delete_acls(self, filters: Sequence[AclFilter]) -> Sequence[AclResult]:
        self._enforced(Operation.ALTER)
        results = await self._submit(DeleteAcls(filters=tuple(filters)))
        for acl in dict.fromkeys(acl for result in results for acl in result.acls):
            record_change(f"deleted the rule: {acl}")
        await self._wait_in_force()
        return results

    def list_users(self, names: Collection[str] = ()) -> dict[str, dict[ScramMechanism, int]]:
        self.check(Operation.DESCRIBE, CLUSTER)
        credentials = self._metadata.image.user_credentials
        named = [UserMechanism(name, mechanism) for name in names for mechanism in ScramMechanism]
        users: dict[str, dict[ScramMechanism, int]] = {}
        for each in sorted(named or credentials):
            if (found := credentials.get(each)) is not None:
                users.setdefault(each.user, {})[each.mechanism] = found.iterations
        return users

    async def alter_users(self, changes: Sequence[CredentialChange]) -> Sequence[AclResult]:
        self.check(Operation.ALTER, CLUSTER)
        results = await self._submit(AlterUserCredentials(changes=tuple(changes)))
        for change, result in zip(changes, results, strict=True):
            if result.error is None:
                verb = "deleted" if change.credential is None else "set"
                record_change(f"{verb} a password for {change.mechanism.title}: {change.user}")
        await self._wait_in_force()
        return results

    async def _submit[Answer](self, request: TypedRequest[Answer]) -> Answer:
        return await self._controller.submit(request, timeout_ms=ADMIN_TIMEOUT_DEFAULT_MS)

    async def _wait_in_force(self) -> None:
        """Call it after a change is logged, because the caller may give up meanwhile."""
        if self._spreading is not None:
            await self._spreading.wait()

    def _enforced(self, operation: Operation) -> Authorizer:
        if self._authorizer is None:
            raise SecurityDisabledError(
                "authorization is disabled on this broker; set authorizer.enable=true on all "
                "brokers first"
            )
        self._authorizer.check(operation, CLUSTER)
        return self._authorizer


def authorized(services: Services, authorizer: Authorizer, *, auto_create_topics: bool) -> Services:
    """Return the services as callers have them that are subject to rules."""
    cluster = services.cluster
    return replace(
        services,
        produce=AuthorizedProduceService(services.produce, authorizer),
        fetch=AuthorizedFetchService(services.fetch, authorizer),
        offsets=AuthorizedOffsetsService(services.offsets, authorizer),
        producer_ids=AuthorizedProducerIdsService(services.producer_ids, authorizer),
        topics=AuthorizedTopicsService(services.topics, authorizer, cluster),
        configs=AuthorizedConfigsService(services.configs, authorizer, cluster),
        cluster=AuthorizedClusterService(
            cluster, authorizer, auto_create_topics=auto_create_topics
        ),
        administration=AuthorizedAdministrationService(services.administration, authorizer),
        groups=AuthorizedGroupsService(services.groups, authorizer, cluster),
        delivery=AuthorizedDeliveryService(services.delivery, authorizer),
        jobs=services.jobs and AuthorizedJobsService(services.jobs, authorizer),
        transactions=AuthorizedTransactionsService(services.transactions, authorizer),
        markers=AuthorizedMarkersService(services.markers, authorizer),
    )
