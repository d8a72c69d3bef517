"""Rules and passwords are in the metadata log, and only those that mean something."""

import pytest

from ottla.controller import records
from ottla.controller.decisions import decided
from ottla.controller.requests import (
    AlterUserCredentials,
    CreateAcls,
    CredentialChange,
    DeleteAcls,
)
from ottla.controller.state_machine import MetadataStateMachine
from ottla.model.acls import Acl, AclFilter, Operation, PatternType, Permission, ResourceType
from ottla.model.ids import MetadataOffset
from ottla.model.users import ScramCredential, ScramMechanism, UserMechanism
from tests.controller.metadata import Metadata

READ = Acl(
    ResourceType.TOPIC,
    "web",
    PatternType.LITERAL,
    "User:ann",
    "*",
    Operation.READ,
    Permission.ALLOW,
)
CREDENTIAL = ScramCredential(b"salt", b"stored", b"server", 4096)
SHA_256 = ScramMechanism.SHA_256


def create(metadata: Metadata, *acls: Acl) -> list[str]:
    return [
        "NONE" if result.error is None else result.error.name
        for result in metadata.submit(CreateAcls(acls=acls))
    ]


def change(metadata: Metadata, *changes: CredentialChange) -> list[str]:
    return [
        "NONE" if result.error is None else result.error.name
        for result in metadata.submit(AlterUserCredentials(changes=changes))
    ]


def test_rules_hold_until_they_are_deleted() -> None:
    metadata = Metadata()
    write = READ._replace(operation=Operation.WRITE)
    assert create(metadata, READ, write) == ["NONE", "NONE"]

    (deleted,) = metadata.submit(DeleteAcls(filters=(AclFilter(operation=Operation.READ),)))

    assert deleted.acls == (READ,)
    assert metadata.machine.image.acls == {write}


def test_rule_that_is_there_already_writes_nothing() -> None:
    metadata = Metadata()
    create(metadata, READ)
    entries = len(metadata.log)

    assert create(metadata, READ, READ) == ["NONE", "NONE"]

    assert len(metadata.log) == entries


@pytest.mark.parametrize(
    "wrong",
    [
        {"resource_type": ResourceType.ANY},
        {"operation": Operation.ANY},
        {"permission": Permission.ANY},
        {"pattern_type": PatternType.MATCH},
        {"name": ""},
        {"principal": "ann"},
        {"name": "x" * 1001},
        {"host": ""},
        {"host": "10.0.0.0/33"},
        {"resource_type": ResourceType.CLUSTER, "operation": Operation.ALTER},
    ],
)
def test_rule_that_means_nothing_is_refused_alone(wrong: dict[str, object]) -> None:
    metadata = Metadata()

    assert create(metadata, READ._replace(**wrong), READ) == ["INVALID_REQUEST", "NONE"]


@pytest.mark.parametrize(
    "odd",
    [{"operation": Operation.CLUSTER_ACTION}, {"principal": "Group:staff"}, {"host": "localhost"}],
)
def test_rule_that_kafka_accepts_is_stored(odd: dict[str, object]) -> None:
    assert create(Metadata(), READ._replace(**odd)) == ["NONE"]


@pytest.mark.parametrize("host", ["", "10.0.0.0/8"])
def test_rule_that_an_older_release_stored_is_loaded_and_can_be_deleted(host: str) -> None:
    metadata, old = Metadata(), READ._replace(host=host)
    metadata.carry_out(decided(metadata.machine.state, None, (records.acl_changed(old),)))
    loaded = MetadataStateMachine()
    loaded.restore(MetadataOffset(len(metadata.log)), metadata.machine.snapshot())

    (deleted,) = metadata.submit(DeleteAcls(filters=(AclFilter(host=host),)))

    assert loaded.image.acls == {old}
    assert deleted.acls == (old,)


def test_password_replaces_the_one_before_and_can_be_removed() -> None:
    metadata = Metadata()
    new = CREDENTIAL._replace(salt=b"other")
    of = UserMechanism("ann", SHA_256)
    change(metadata, CredentialChange(user="ann", mechanism=SHA_256, credential=CREDENTIAL))

    change(metadata, CredentialChange(user="ann", mechanism=SHA_256, credential=new))
    assert metadata.machine.image.user_credentials == {of: new}

    change(metadata, CredentialChange(user="ann", mechanism=SHA_256))
    assert metadata.machine.image.user_credentials == {}


@pytest.mark.parametrize(
    ("wrong", "error"),
    [
        (CredentialChange(user="ann", mechanism=SHA_256), "RESOURCE_NOT_FOUND"),
        (
            CredentialChange(user="", mechanism=SHA_256, credential=CREDENTIAL),
            "UNACCEPTABLE_CREDENTIAL",
        ),
        (
            CredentialChange(
                user="ann", mechanism=SHA_256, credential=CREDENTIAL._replace(iterations=4095)
            ),
            "UNACCEPTABLE_CREDENTIAL",
        ),
    ],
)
def test_wrong_change_of_a_password_is_refused(wrong: CredentialChange, error: str) -> None:
    assert change(Metadata(), wrong) == [error]


@pytest.mark.parametrize("user", ["*", "ANONYMOUS"])
def test_user_with_a_reserved_name_is_not_added_but_a_stored_one_can_be_changed(user: str) -> None:
    metadata = Metadata()
    setting = CredentialChange(user=user, mechanism=SHA_256, credential=CREDENTIAL)
    assert change(metadata, setting) == ["UNACCEPTABLE_CREDENTIAL"]

    stored = records.scram_credential_changed(UserMechanism(user, SHA_256), CREDENTIAL)
    metadata.carry_out(decided(metadata.machine.state, None, (stored,)))

    assert change(metadata, setting) == ["NONE"]
    assert change(metadata, CredentialChange(user=user, mechanism=SHA_256)) == ["NONE"]


def test_credential_without_a_salt_is_rejected() -> None:
    unsalted = CREDENTIAL._replace(salt=b"")
    wrong = CredentialChange(user="ann", mechanism=SHA_256, credential=unsalted)

    assert change(Metadata(), wrong) == ["UNACCEPTABLE_CREDENTIAL"]


def test_one_password_changed_twice_in_a_request_is_refused() -> None:
    twice = CredentialChange(user="ann", mechanism=SHA_256, credential=CREDENTIAL)

    assert change(Metadata(), twice, twice) == ["DUPLICATE_RESOURCE"] * 2


def test_nothing_of_a_credential_is_shown_by_accident() -> None:
    assert repr(CREDENTIAL) == "<ScramCredential of 4096 iterations>"
