"""A certificate has the principal that Java gives it, and rules of 0.2.0 still apply to it."""

import random
import re
import ssl

import pytest
from cryptography import x509
from cryptography.x509.name import _ASN1Type as Type

from ottla.cluster.serving.services.quotas import quota_for
from ottla.common.security.access import AccessRules
from ottla.common.security.peer import common_name_of, principal_in, principal_of, spellings_of
from ottla.model.acls import Operation, Permission
from ottla.model.errors import AuthenticationError
from ottla.model.image import QuotaEntity
from tests.common.security.issuing import issue
from tests.common.security.test_access_rules import HOST, WEB, rule

AUTHORITY = issue("CN=authority")
OID = x509.NameOID
WITH_EMAIL = "User:1.2.840.113549.1.9.1=#1603614062,CN=app"
FORMERLY = ["User:emailAddress=a@b,CN=app", "User:1.2.840.113549.1.9.1=a@b,CN=app"]


def single(oid, value, string_type=None):
    return x509.Name([x509.NameAttribute(oid, value, string_type)])


@pytest.mark.parametrize(
    ("subject", "by_java"),
    [
        ("CN=billing,O=Example,C=CZ", "CN=billing,O=Example,C=CZ"),
        ("E=a@b,CN=app", WITH_EMAIL.removeprefix("User:")),
        ("UID=7+CN=a,DC=org", "CN=a+UID=7,DC=org"),
        (single(OID.SERIAL_NUMBER, "17"), "2.5.4.5=#13023137"),
        (single(OID.TITLE, "é"), "2.5.4.12=#0c02c3a9"),
        (single(x509.ObjectIdentifier("2.999.1"), "a"), "2.999.1=#0c0161"),
        (single(OID.COMMON_NAME, 'a#,=+<>;"\\b'), r"CN=a\#\,\=\+\<\>\;\"\\b"),
        (single(OID.COMMON_NAME, "  a b \r"), "CN=\\ \\ a b\\ \\\r"),
        (single(OID.COMMON_NAME, "a\0"), r"CN=a\00"),
        (single(OID.COMMON_NAME, "Žluť 😀"), "CN=Žluť 😀"),
        (single(OID.COMMON_NAME, "Žluť", Type.BMPString), "CN=Žluť"),
        (single(OID.COMMON_NAME, "a", Type.UniversalString), "CN=#1c0400000061"),
    ],
)
def test_subject_is_spelled_as_by_java(subject, by_java):
    assert principal_of(issue(subject, AUTHORITY).der) == f"User:{by_java}"


@pytest.mark.parametrize(
    ("names", "user"),
    [
        (["a.example", x509.UniformResourceIdentifier("spiffe://x/app")], "spiffe://x/app"),
        ([x509.UniformResourceIdentifier("admin"), "a.example"], "DNS:a.example"),
        ([x509.RFC822Name("a@b")], "email:a@b"),
    ],
)
def test_certificate_without_a_subject_is_named_by_an_alternative_name(names, user):
    assert principal_of(issue(x509.Name([]), AUTHORITY, names=names).der) == f"User:{user}"


@pytest.mark.parametrize("names", [[], ["10.0.0.1"]])
def test_certificate_that_names_nobody_is_rejected(names):
    with pytest.raises(AuthenticationError, match="no subject"):
        principal_of(issue(x509.Name([]), AUTHORITY, names=names).der)


def test_common_name_is_the_first_one_in_the_certificate():
    assert common_name_of(issue("CN=last,CN=first,O=x", AUTHORITY).der) == "first"
    assert common_name_of(issue("O=x", AUTHORITY).der) is None


NAMED = {
    OID.ORGANIZATION_NAME: ("O", "O"),
    OID.ORGANIZATIONAL_UNIT_NAME: ("OU", "OU"),
    OID.STREET_ADDRESS: ("STREET", "STREET"),
    OID.USER_ID: ("UID", "UID"),
    OID.TITLE: ("title", "2.5.4.12"),
    OID.SURNAME: ("surname", "2.5.4.4"),
    x509.ObjectIdentifier("1.3.9999.1"): ("1.3.9999.1", "1.3.9999.1"),
}
"""What 0.2.0 called an attribute on Kafka's listeners and on gRPC's."""


def random_subject(choices):
    def attribute(oid):
        size = choices.choice([1, 2, 5, 130, 300])
        text = "".join(choices.choices('ab0 \r\n\0#,=+<>;"\\/*é東😀', k=size))
        types = [Type.UTF8String, Type.UniversalString, *[Type.BMPString] * ("😀" not in text)]
        return x509.NameAttribute(oid, text, choices.choice(types))

    return x509.Name(
        x509.RelativeDistinguishedName(
            map(attribute, choices.sample(list(NAMED), choices.choice([1, 1, 3])))
        )
        for _ in range(choices.randint(1, 4))
    )


def spelled_by_0_2_0(certificate, protocol):
    def escaped(value):
        return re.sub(r'[,+"\\<>;=]|\A[# ]', r"\\\g<0>", value)

    return "User:" + ",".join(
        "+".join(f"{NAMED[each.oid][protocol]}={escaped(each.value)}" for each in part)
        for part in reversed(certificate.subject.rdns)
    )


def test_any_subject_is_one_principal_that_keeps_both_former_spellings():
    choices = random.Random(1)
    for _ in range(60):
        issued = issue(random_subject(choices), AUTHORITY, key=AUTHORITY.key)
        principal = principal_of(issued.der)

        assert principal_in(ssl.DER_cert_to_PEM_cert(issued.der).encode()) == principal
        former = {spelled_by_0_2_0(issued.certificate, protocol) for protocol in (0, 1)}
        assert set(spellings_of(principal)) == {principal, *former}


@pytest.mark.parametrize("name", ["ann", "a=b", "CN=app", "CN=#zz", "CN=#0c", "1..=#", "CN=a\\"])
def test_other_names_have_one_spelling(name):
    assert spellings_of(f"User:{name}") == (f"User:{name}",)


@pytest.mark.parametrize("former", FORMERLY)
def test_rules_and_super_users_with_a_former_spelling_apply(former):
    def allows(rules, principal=WITH_EMAIL):
        return rules.allows(principal, HOST, Operation.READ, WEB)

    denial = rule(principal=former, permission=Permission.DENY)

    assert allows(AccessRules([rule(principal=former)]))
    assert allows(AccessRules(super_users=[former]))
    assert not allows(AccessRules([rule(principal="User:*"), denial]))
    assert not allows(AccessRules([rule(principal=former)]), WITH_EMAIL.replace("62,", "63,"))


@pytest.mark.parametrize("former", FORMERLY)
def test_quota_with_a_former_spelling_applies(former):
    quotas = {QuotaEntity(former.removeprefix("User:")): {"producer_byte_rate": 7.0}}

    quota = quota_for(quotas, WITH_EMAIL.removeprefix("User:"), "", "producer_byte_rate")

    assert quota.per_second == 7
