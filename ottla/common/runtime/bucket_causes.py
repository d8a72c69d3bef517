"""The causes of the error responses of S3, Google Cloud Storage and Azure.

A cause is recognised by an error code, by phrases in the response's message where one code has many
causes, or by the HTTP status. The first one that matches applies, so specific ones come first.
"""

import re
from collections.abc import Collection
from typing import Final

from msgspec import Struct

from ottla.common.runtime.objects import (
    ObjectDeniedError,
    StoreError,
    StoreRejectedError,
    StoreUnavailableError,
)


class Cause(Struct, frozen=True):
    """``text`` may refer to ``{bucket}``, ``{action}`` and ``{credentials}``."""

    error: type[StoreError]
    text: str
    codes: str = ""
    """A pattern for the whole code."""
    phrases: str = ""
    """A pattern for a part of the message, which may also quote the names of objects."""
    statuses: Collection[int] = ()

    def matches(self, status: int, code: str, message: str) -> bool:
        """Return whether a response has this cause."""
        return bool(
            status in self.statuses
            or (code and re.fullmatch(self.codes, code))
            or (self.phrases and re.search(self.phrases, message, re.IGNORECASE))
        )


EXPIRED: Final = Cause(
    StoreRejectedError,
    "the credentials have expired, or are not valid yet; renew {credentials}",
    "ExpiredToken(Exception)?|TokenRefreshRequired",
    "token (has|is) expired|specified time frame|signed expiry time|keys for app .* are expired",
)
LOCKED: Final = Cause(
    ObjectDeniedError,
    "a retention period or a hold protects the object; wait until it expires, or release it",
    r"RetentionPolicyNotMet|ObjectUnderActiveHold|BlobImmutableDueTo\w+|ObjectLocked\w*",
    "protected by object lock|WORM protected|blob is immutable",
)
CHECKSUM: Final = Cause(
    StoreRejectedError,
    "the store accepts the request neither with nor without a SHA-256 checksum; upgrade the store, "
    "or use a bucket without Object Lock",
    "MissingContentMD5",
    "content-md5|x-amz-(sdk-)?checksum",
)
REGION: Final = Cause(
    StoreRejectedError,
    "the bucket is in another region; specify it with the option region=NAME, or AWS_REGION",
    "AuthorizationHeaderMalformed|PermanentRedirect|IllegalLocationConstraintException|"
    "IncorrectEndpoint|InvalidRegion(Name)?",
)
UNCONDITIONAL: Final = Cause(
    StoreRejectedError,
    "the store does not support conditional writes, which backups need; upgrade the store, or use "
    "another one",
    "ConditionHeadersNotSupported",
    "if-none-match|if-generation-match|conditional (write|put|request|header)",
)
UNSUPPORTED: Final = Cause(
    StoreRejectedError,
    "the store does not support this request to {action} objects; check the endpoint",
    "NotImplemented|UnsupportedHeader|UnsupportedHttpVerb",
    statuses=(405, 501),
)

CAUSES: Final = (
    # --- Transient ---
    Cause(
        StoreUnavailableError,
        "the store is full, or its quota is used up; free some space, or raise the quota",
        r"\w*QuotaExceeded|\w*StorageFull|InsufficientStorage",
        "cap exceeded",
        statuses=(507,),
    ),
    Cause(
        StoreUnavailableError,
        "the store limits the rate of requests; retry later",
        r"SlowDown\w*|ServerBusy|(KMS\.)?Throttl\w+|TooManyRequests\w*|RequestLimitExceeded",
        statuses=(429,),
    ),
    Cause(
        StoreUnavailableError,
        "the request was damaged or interrupted on its way; retry, and check the network",
        r"RequestTimeout|IncompleteBody|BadDigest|(Md5|Crc|Crc64|XAmzContent\w+)Mismatch",
        statuses=(408, 499),
    ),
    Cause(
        StoreUnavailableError,
        "the bucket or account is still being created; retry later",
        "AccountBeingCreated|(Temporary)?Redirect",
        statuses=(307,),
    ),
    Cause(
        StoreUnavailableError,
        "the service has failed; retry later",
        "InternalError|ServiceUnavailable|OperationTimedOut|IDPCommunicationError|"
        r"KMS\.(KMSInternal|DependencyTimeout|KeyUnavailable)Exception",
        statuses=frozenset(range(500, 600)) - {501},
    ),
    # --- The whole store ---
    Cause(
        StoreRejectedError,
        "the bucket {bucket} does not exist; create it, or correct its name",
        "NoSuchBucket|InvalidBucketName|Container(NotFound|BeingDeleted)|InvalidResourceName",
    ),
    Cause(
        StoreRejectedError,
        "this machine's clock is wrong; correct it",
        "RequestTimeTooSkewed",
        "date header too",
    ),
    EXPIRED,
    Cause(
        StoreRejectedError,
        "the account or bucket is disabled or read-only; check its state and its billing",
        "(UserProject)?AccountProblem|AllAccessDisabled|NotSignedUp|InvalidPayer|"
        "Account(Is)?Disabled|ContainerDisabled|InsufficientAccountPermissions",
        "billing account",
    ),
    Cause(
        StoreRejectedError,
        "Requester Pays is not supported; disable it for the bucket",
        "UserProject(Missing|Invalid)",
    ),
    Cause(
        StoreRejectedError,
        "a network rule excludes this machine; allow its address or network",
        "AuthorizationSourceIPMismatch|SecurityPolicyViolated",
        "VPC endpoint policy|VPC Service Controls|IP filtering",
    ),
    Cause(
        StoreRejectedError,
        "the account's firewall excludes this machine, or the credentials are wrong; check its "
        "network rules, and {credentials}",
        "AuthorizationFailure",
    ),
    Cause(
        StoreRejectedError,
        "the account or token requires TLS; specify an endpoint with https://",
        "AccountRequiresHttps|AuthorizationProtocolMismatch",
    ),
    Cause(
        StoreRejectedError,
        "the account does not allow shared keys; use a service principal or a workload identity "
        "instead of {credentials}",
        "KeyBasedAuthenticationNotPermitted",
    ),
    Cause(
        StoreRejectedError,
        "the token's scope is too narrow; extend that of {credentials} to the bucket and its "
        "objects",
        "Authorization(Service|ResourceType)Mismatch",
        r"scope\(s\) are not authorized",
    ),
    Cause(
        StoreRejectedError,
        "the credentials are wrong: the key's id is unknown or disabled; check {credentials}, and "
        "the endpoint",
        "InvalidAccessKeyId",
    ),
    Cause(
        StoreRejectedError,
        "the credentials are wrong; check {credentials}",
        "SignatureDoesNotMatch|Invalid(Token|IdentityToken|Security|Authentication(Info)?)|"
        "Authentication(Failed|Required)",
        "Credential is mal-formed|non-empty Access Key",
        statuses=(401,),
    ),
    Cause(StoreRejectedError, "a proxy requires a login; check HTTPS_PROXY", statuses=(407,)),
    Cause(
        StoreRejectedError,
        "the store or a proxy limits the size of uploads; raise its limit",
        "EntityTooLarge|MaxMessageLengthExceeded",
        statuses=(413,),
    ),
    REGION,
    # --- One object ---
    LOCKED,
    Cause(
        ObjectDeniedError,
        "the object is in cold storage; restore it to an online storage class, and exclude this "
        "path from lifecycle rules",
        "InvalidObjectState|BlobArchived",
    ),
    Cause(
        ObjectDeniedError,
        "the object is being restored from cold storage, which takes hours; retry afterwards",
        "BlobBeingRehydrated",
    ),
    Cause(
        ObjectDeniedError,
        "the encryption key is disabled, missing or not permitted; enable it in the key management "
        "service, and allow its use",
        r"KMS\.\w+|CloudKms\w+|KeyVault\w+",
        "perform: kms:|KMS key|customer master key",
    ),
    Cause(
        ObjectDeniedError,
        "the object is encrypted with a customer-provided key; replace it with a copy that uses "
        "the bucket's encryption",
        r"\w*CustomerEncryption\w+|BlobUsesCustomerSpecifiedEncryption",
        "stored using a form of Server Side Encryption",
    ),
    Cause(
        ObjectDeniedError,
        "the object has a lease or snapshots; break the lease, or delete the snapshots",
        r"LeaseId\w+|SnapshotsPresent",
        "a lease on the blob|blob has snapshots",
    ),
    # --- Less specific ---
    Cause(
        ObjectDeniedError,
        "a policy explicitly denies the permission to {action} objects; check the policies of the "
        "bucket and of {credentials}, including conditions on encryption and networks",
        phrases="explicit deny",
    ),
    Cause(
        ObjectDeniedError,
        "the credentials lack the permission to {action} objects; grant it, or check {credentials}",
        "AccessDenied",
        statuses=(403,),
    ),
    Cause(
        StoreUnavailableError,
        "another request is changing the object; retry later",
        "OperationAborted",
        statuses=(409,),
    ),
    CHECKSUM,
    UNCONDITIONAL,
    UNSUPPORTED,
)
