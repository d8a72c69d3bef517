"""Buckets work as they are configured, or the error names the cause, its extent and duration."""

import base64
import hashlib

import pytest

from ottla.common.runtime.objects import (
    DENIED_DELETIONS_MAX,
    ObjectDeniedError,
    StoreError,
    StoreRejectedError,
    StoreUnavailableError,
)
from ottla.common.runtime.stores import open_blocking_store
from ottla.tools.backup.attempt import Attempt
from ottla.tools.backup.errors import WrongLocationError
from ottla.tools.backup.store import open_backups
from tests.common.runtime.stores.mock_bucket import SECRET
from tests.common.runtime.stores.test_bucket_failures import shown

CHECKSUM = "x-amz-checksum-sha256"
OBJECT, STORE, TRANSIENT = ObjectDeniedError, StoreRejectedError, StoreUnavailableError

RESPONSES = {
    "s3": [
        (403, "AccessDenied", "", OBJECT, "lack the permission to read"),
        (403, "AccessDenied", "with an explicit deny", OBJECT, "a policy explicitly denies"),
        (403, "AccessDenied", "not authorized to perform: kms:Decrypt", OBJECT, "encryption key"),
        (403, "AccessDenied", "object protected by object lock", OBJECT, "retention period"),
        (403, "AccessDenied", "no VPC endpoint policy allows", STORE, "network rule"),
        (403, "InvalidObjectState", "", OBJECT, "cold storage"),
        (400, "KMS.DisabledException", "", OBJECT, "encryption key"),
        (400, "KMS.ThrottlingException", "", TRANSIENT, "rate of requests"),
        (400, "ExpiredToken", "", STORE, "have expired.*AWS_SESSION_TOKEN"),
        (403, "InvalidAccessKeyId", "", STORE, "id is unknown"),
        (403, "RequestTimeTooSkewed", "", STORE, "clock"),
        (403, "AllAccessDisabled", "", STORE, "disabled"),
        (400, "IllegalLocationConstraintException", "", STORE, "another region"),
        (301, "PermanentRedirect", "", STORE, "another region"),
        (400, "EntityTooLarge", "", STORE, "size of uploads"),
        (400, "BadDigest", "Content-MD5 did not match", TRANSIENT, "damaged"),
        (400, "XAmzContentSHA256Mismatch", "", TRANSIENT, "damaged"),
        (403, "QuotaExceeded", "", TRANSIENT, "quota"),
        (409, "OperationAborted", "", TRANSIENT, "another request"),
        (407, "", "", STORE, "proxy"),
    ],
    "gs": [
        (401, "AuthenticationRequired", "", STORE, "are wrong; check GOOGLE_BEARER_TOKEN"),
        (403, "AccessDenied", "Provided scope(s) are not authorized", STORE, "scope"),
        (403, "UserProjectAccountProblem", "", STORE, "billing"),
        (400, "UserProjectMissing", "", STORE, "Requester Pays"),
        (403, "SecurityPolicyViolated", "", STORE, "network rule"),
        (403, "RetentionPolicyNotMet", "", OBJECT, "retention period"),
        (400, "CloudKmsDisabledKey", "", OBJECT, "encryption key"),
        (400, "ResourceIsEncryptedWithCustomerEncryptionKey", "", OBJECT, "customer-provided"),
    ],
    "az": [
        (403, "AuthenticationFailed", "", STORE, "are wrong; check AZURE_STORAGE_SAS_TOKEN"),
        (403, "AuthenticationFailed", "not valid in the specified time frame", STORE, "expired"),
        (403, "AuthenticationFailed", "Request date header too old", STORE, "clock"),
        (403, "AuthorizationFailure", "", STORE, "firewall"),
        (403, "AuthorizationPermissionMismatch", "", OBJECT, "lack the permission"),
        (403, "AuthorizationResourceTypeMismatch", "", STORE, "scope"),
        (403, "KeyBasedAuthenticationNotPermitted", "", STORE, "shared keys"),
        (400, "AccountRequiresHttps", "", STORE, "requires TLS"),
        (409, "AccountBeingCreated", "", TRANSIENT, "being created"),
        (409, "ContainerBeingDeleted", "", STORE, "does not exist"),
        (409, "ContainerDisabled", "", STORE, "disabled"),
        (409, "BlobArchived", "", OBJECT, "cold storage"),
        (409, "BlobBeingRehydrated", "", OBJECT, "takes hours"),
        (409, "BlobImmutableDueToPolicy", "", OBJECT, "retention period"),
        (412, "LeaseIdMissing", "", OBJECT, "lease"),
        (403, "KeyVaultEncryptionKeyNotFound", "", OBJECT, "encryption key"),
    ],
}


def failing(method, *failure):
    return lambda request: request.command == method and failure


def object_lock(request):
    is_rejected = request.command == "PUT" and CHECKSUM not in request.headers
    return is_rejected and (400, "InvalidRequest", "Object Lock requires Content-MD5")


@pytest.mark.extended
@pytest.mark.parametrize("scheme", RESPONSES)
def test_each_response_has_its_cause_and_kind(bucket, scheme):
    store = open_blocking_store(bucket.url(scheme=scheme))
    for *failure, kind, words in RESPONSES[scheme]:
        bucket.rule = lambda request, failure=failure: "/chunk" in request.path and failure
        with pytest.raises(StoreError, match=words) as raised:
            store.get("chunk")
        assert raised.type is kind, failure
        assert ("ottla/chunk" in str(raised.value)) == (kind is OBJECT)
        assert SECRET not in shown(raised)


def test_a_denial_is_of_the_whole_store_if_listing_is_denied_too(bucket):
    bucket.failure = (403, "AccessDenied")
    with pytest.raises(StoreError, match="permission to list") as raised:
        open_blocking_store(bucket.url()).get("a")
    assert raised.type is STORE


def test_a_listing_that_is_taken_for_an_object_blames_the_endpoint(bucket):
    bucket.failure = (404, "NoSuchKey")
    with pytest.raises(STORE, match="check the endpoint"):
        open_blocking_store(bucket.url()).check()


@pytest.mark.parametrize("scheme", ["s3", "gs"])
def test_a_denied_object_does_not_keep_others_from_being_deleted(bucket, scheme):
    bucket.objects, bucket.denied = dict.fromkeys("abc", b""), {"b"}
    with pytest.raises(OBJECT, match=f"cannot delete {scheme}://ottla/b "):
        open_blocking_store(bucket.url(scheme=scheme)).delete(["a", "b", "c"])
    assert list(bucket.objects) == ["b"]


@pytest.mark.extended
def test_deleting_gives_up_if_every_object_is_denied(bucket):
    bucket.rule = failing("POST", 403, "AccessDenied")
    with pytest.raises(OBJECT):
        open_blocking_store(bucket.url()).delete([str(number) for number in range(500)])
    assert bucket.requests.count("POST") == 1 + DENIED_DELETIONS_MAX


def test_the_advice_for_a_store_without_bulk_deletion_works(bucket, monkeypatch):
    bucket.objects, bucket.rule = {"a": b""}, failing("POST", 400, "NotImplemented")
    with pytest.raises(STORE, match="set AWS_DISABLE_BULK_DELETE=true"):
        open_blocking_store(bucket.url()).delete(["a"])
    monkeypatch.setenv("AWS_DISABLE_BULK_DELETE", "true")
    open_blocking_store(bucket.url()).delete(["a"])
    assert bucket.objects == {}


def test_every_upload_has_the_checksum_that_object_lock_requires(bucket):
    store, sent, contents = open_blocking_store(bucket.url()), [], [b"", b"1" * 2**20]
    store.check()
    bucket.rule = lambda request: sent.append(base64.b64decode(request.headers[CHECKSUM]))
    store.create("a", contents[0])
    store.put("b", contents[1])
    assert sent == [hashlib.sha256(each).digest() for each in contents]


@pytest.mark.parametrize("failure", [(400, "InvalidArgument"), (501, "NotImplemented")])
def test_a_store_that_rejects_checksums_gets_no_more(bucket, failure):
    bucket.rule = lambda request: CHECKSUM in request.headers and failure
    store = open_blocking_store(bucket.url())
    assert store.create("a", b"1")
    bucket.requests.clear()
    assert not store.create("a", b"2")
    assert (bucket.requests, bucket.objects) == (["PUT"], {"a": b"1"})


def test_checksums_return_when_object_lock_is_enabled(bucket):
    store = open_blocking_store(bucket.url())
    bucket.rule = lambda request: CHECKSUM in request.headers and (400, "InvalidArgument")
    store.put("a", b"1")
    bucket.rule = object_lock
    store.put("a", b"2")
    assert bucket.objects == {"a": b"2"}


def test_the_attempt_without_a_checksum_does_not_hide_the_cause(bucket):
    bucket.rule = lambda request: object_lock(request) or failing("PUT", 413, "")(request)
    with pytest.raises(STORE, match="size of uploads"):
        open_blocking_store(bucket.url()).put("a", b"")


def test_an_immutable_object_occupies_its_name(bucket):
    bucket.rule = failing("PUT", 409, "BlobImmutableDueToPolicy")
    assert not open_blocking_store(bucket.url(scheme="az")).create("a", b"")


@pytest.mark.parametrize(
    ("failure", "words"),
    [
        (None, "ignores"),
        pytest.param((501, ""), "does not support", marks=pytest.mark.slow),
        ((400, "NotImplemented"), "does not support"),
        ((400, "InvalidArgument", "Unsupported header If-None-Match"), "does not support"),
        ((400, ""), "check that the store supports"),
    ],
)
def test_a_backup_does_not_begin_without_conditional_writes(bucket, failure, words):
    bucket.ignores_conditions = True
    bucket.rule = lambda request: "If-None-Match" in request.headers and failure
    with pytest.raises(WrongLocationError, match=f"{words} conditional writes"):
        Attempt(open_backups(bucket.url())).begin("cluster")


def test_the_environment_cannot_disable_conditional_writes(bucket, monkeypatch):
    monkeypatch.setenv("AWS_CONDITIONAL_PUT", "disabled")
    store = open_blocking_store(bucket.url())
    assert [store.create("a", b""), store.create("a", b"")] == [True, False]
