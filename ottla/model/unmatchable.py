"""Finds rules and quotas that match no request, and says what was probably meant.

Names in rules and quotas are compared as text, and Kafka's protocol stores nearly any text. Over
gRPC, brokers reject what these functions find. Lists mark it where it is stored already.
The controller rejects malformed networks, empty hosts and reserved user names, for every interface.
A *problem* is the failure, the value and the remedy; ``None`` if nothing is wrong.

A group, a transactional id or a user may legally have a star or a space in its name. Such a name is
reported all the same, because a mistake is far more likely; ``--force`` stores it.
"""

import re
from collections.abc import Collection, Mapping
from typing import Final

from ottla.model.acls import (
    EVERY,
    EVERY_USER,
    OPERATIONS,
    Acl,
    Operation,
    PatternType,
    ResourceType,
    word,
)
from ottla.model.errors import InvalidTopicError
from ottla.model.image import DEFAULT_ENTITY, QuotaEntity
from ottla.model.ip_addresses import parse_address, parse_network
from ottla.model.topic_names import check_topic_name

_USER: Final = "User:"
_ANONYMOUS: Final = "ANONYMOUS"
_OTHER_TYPE: Final = re.compile(r"(user|group|role)s? ?:", re.IGNORECASE)
_GLOB_OR_REGEX: Final = re.compile(r"\^?((?:[^*\\^]|\\\.)*?)((?<!\\)\.)?\*+\$?")
_ATTRIBUTE: Final = re.compile(
    r"(?:^|(?<!\\)\s*([,+]))\s*(CN|OU|O|L|ST|C|STREET|DC|UID)\s*=\s*", re.IGNORECASE
)


def principal_named(text: str) -> str:
    """Return the principal that a person means: ``billing`` is ``User:billing``."""
    return text if _OTHER_TYPE.match(text) else _USER + text


def rule_problem(acl: Acl, users: Collection[str] = ()) -> str | None:
    """Return why a rule matches no request; ``users`` are those with a password."""
    return (
        unsupported_rule_problem(acl)
        or _user_problem(acl.principal.removeprefix(_USER), users)
        or _name_problem(acl)
        or (network_problem(acl.host) if "/" in acl.host[1:] else host_problem(acl.host))
    )


def unsupported_rule_problem(acl: Acl) -> str | None:
    """Return why a rule has a principal or an operation that does not exist."""
    kind, _, user = acl.principal.partition(":")
    if kind != "User" or not user:
        meant = user.strip() if kind.strip().lower() in {"user", "users"} else ""
        return (
            f"no client has the principal {acl.principal[:100]!r}; write "
            f"{_USER}{meant[:100] or 'NAME'}, or {EVERY_USER} for everybody"
        )
    return operation_problem(acl.resource_type, acl.operation)


def super_user_problem(principal: str, reason: str) -> str | None:
    """Return why a deny rule has no effect, given the reason of a verdict on its principal."""
    if not reason.endswith("is one of super.users"):
        return None
    return f"{principal} is one of super.users, to whom no rule applies; remove it there"


def operation_problem(kind: ResourceType, operation: Operation) -> str | None:
    """Return why an operation does not apply to a type of resource."""
    possible = OPERATIONS.get(kind)
    if possible is None or operation in {Operation.ALL, Operation.ANY, *possible}:
        return None
    return (
        f"a {word(kind)} has no operation {word(operation)}; its operations are "
        f"{', '.join(sorted(map(word, possible)))}, all"
    )


def question_problem(kind: ResourceType, name: str, operation: Operation, host: str) -> str | None:
    """Return why no client can make the request whose permission is to be tested."""
    is_topic = kind is ResourceType.TOPIC and name != EVERY
    return (
        operation_problem(kind, operation)
        or (_topic_problem(name) if is_topic else None)
        or host_problem(host)
    )


def host_problem(host: str) -> str | None:
    """Return why no client connects from a host."""
    if host == EVERY:
        return None
    shown = repr(host[:100])
    address = parse_address(host)
    if address is not None:
        if address.is_unspecified or address.is_multicast:
            return f"no client connects from {shown}; '*' is every address"
        return None
    single = host.strip().lstrip("/").removesuffix("/128" if ":" in host else "/32")
    meant = parse_address(single) or parse_address(single.rpartition(":")[0])
    if meant is not None:
        return f"{shown} is not an IP address; write {meant}"
    if "/" in host or "*" in host:
        return (
            f"{shown} is a network, not an IP address; only the host of a rule can be a network, "
            "written like 10.0.0.0/8"
        )
    example = "127.0.0.1 or ::1" if host.lower() == "localhost" else "the client's address"
    return f"{shown} is not an IP address, and host names are not resolved; write {example}"


def network_problem(host: str) -> str | None:
    """Return why a host with a slash is no network in CIDR notation."""
    if "/" not in host or parse_network(host) is not None:
        return None
    return f"{host[:100]!r} is not a network; write one like 10.0.0.0/8 or 2001:db8::/32"


def quota_problem(entity: QuotaEntity, users: Collection[str] = ()) -> str | None:
    """Return why a quota applies to no client; an empty name is the default."""
    if entity.ip:
        return _starred("address", entity.ip) or host_problem(entity.ip)
    if entity.topic_prefix:
        return _prefix_problem(entity.topic_prefix, is_topic=True)
    if entity.user and entity.user.lower().startswith(_USER.lower()):
        meant = entity.user[len(_USER) :][:100]
        return f"a quota takes a user name without a type, not {entity.user[:100]!r}; write {meant}"
    user, client_id = entity.user or "", entity.client_id or ""
    return (
        _starred("user", user)
        or _user_problem(user, users)
        or _starred("client id", client_id)
        or _exact_name_problem("client id", client_id)
    )


def override_of(
    entity: QuotaEntity, key: str, quotas: Mapping[QuotaEntity, Collection[str]]
) -> str | None:
    """Return which other quota takes precedence over this one for all its clients."""
    if entity.user is not None and entity.client_id is None:
        rivals = [QuotaEntity(entity.user, DEFAULT_ENTITY)]
        whose = "the same user with every client id"
    elif entity.user is None and entity.client_id is not None:
        rivals = [
            QuotaEntity(DEFAULT_ENTITY, it) for it in (entity.client_id, DEFAULT_ENTITY, None)
        ]
        whose = "user *"
    else:
        return None
    is_overridden = any(key in quotas.get(each, ()) for each in rivals)
    return f"the {key} of {whose} takes precedence" if is_overridden else None


def quota_mark(
    entity: QuotaEntity,
    key: str,
    quotas: Mapping[QuotaEntity, Collection[str]],
    users: Collection[str],
) -> str | None:
    """Return what a list says about a quota that applies to no client."""
    if problem := quota_problem(entity, users):
        return f"cannot match: {problem}"
    override = override_of(entity, key, quotas)
    return override and f"has no effect: {override}"


def is_unmatchable_super_user(principal: str) -> bool:
    """Return whether an entry of ``super.users`` names no client, or several."""
    if principal == EVERY_USER or re.search(rf"[,\s]{_USER}", principal):
        return True
    return _user_problem(principal.removeprefix(_USER), ()) is not None


def unknown_user_note(user: str, users: Collection[str]) -> str | None:
    """Return a note if a user has no password, and is not obviously one who needs none."""
    if user in {"", EVERY, _ANONYMOUS, *users} or _ATTRIBUTE.search(user):
        return None
    return (
        f"there is no user {user[:100]!r} with a password, so this applies only to a token with "
        "that name; check the spelling, or add the user (ottla user add)"
    )


def reserved_user_problem(user: str) -> str | None:
    """Return why rules could not tell a user of this name from others."""
    if user == EVERY:
        return "a user cannot be named '*', which stands for all users in rules; choose a name"
    if user == _ANONYMOUS:
        return f"a user cannot be named {user}, like all clients without a login; choose a name"
    return None


def new_user_problem(user: str) -> str | None:
    """Return why the name of a new user is probably a mistake."""
    if not user.isprintable():
        return f"the user name {user[:100]!r} has a character that is not printable; remove it"
    if _OTHER_TYPE.match(user):
        return _user_problem(user, ())
    return _exact_name_problem("user", user, stars=len(user))


def lockout_problem(user: str) -> str:
    """Return why a user cannot remove their own password."""
    return (
        f"you are logged in as {user}, and would lock yourself out; log in as another "
        "administrator to remove this user"
    )


def _starred(kind: str, name: str) -> str | None:
    if name != EVERY:
        return None
    return f"the {kind} is stored as the text '*', not as the default; set the default instead"


def _user_problem(user: str, users: Collection[str]) -> str | None:
    if user in {EVERY, _ANONYMOUS} or user in users:
        return None
    if _OTHER_TYPE.match(user):
        return f"the user name {user[:100]!r} begins with a principal type; write the name alone"
    folded = user.casefold()
    if alike := [each for each in (*users, _ANONYMOUS) if each.casefold() == folded]:
        return f"there is no user {user[:100]!r}, and case matters; write {alike[0][:100]}"
    if (subject := _as_subject(user)) != user:
        return f"no certificate subject is spelled {user[:100]!r}; write {subject[:100]}"
    # The subject of a wildcard certificate has a star.
    return _exact_name_problem("user", user, stars=user.count("=*."))


def _as_subject(user: str) -> str:
    """Return a distinguished name as brokers spell it; any other name stays as it is."""
    if user.startswith("/") and _ATTRIBUTE.match(user[1:]):
        user = ",".join(reversed(user[1:].split("/")))  # as OpenSSL prints it
    if not _ATTRIBUTE.match(user):
        return user
    return _ATTRIBUTE.sub(lambda found: f"{found[1] or ''}{found[2].upper()}=", user)


def _exact_name_problem(kind: str, name: str, *, stars: int = 0) -> str | None:
    if name != name.strip() and not name.endswith("\\ "):
        return f"the {kind} {name[:100]!r} begins or ends with white space; remove it"
    if name.count("*") > stars:
        return (
            f"a star is not a wildcard within the {kind} {name[:100]!r}; name each one, or '*' "
            "alone for all"
        )
    return None


def _name_problem(acl: Acl) -> str | None:
    name, is_topic = acl.name, acl.resource_type is ResourceType.TOPIC
    if acl.pattern_type is PatternType.PREFIXED:
        if name == EVERY:
            return "a star is not a wildcard in a prefix; for all, write '*' without --prefix"
        return _prefix_problem(name, is_topic=is_topic)
    if name == EVERY:
        return None
    if (prefix := _meant_prefix(name)) is not None:
        remedy = f"write {prefix[:100]!r} with --prefix" if prefix else "for all, write '*' alone"
        return f"a star is not a wildcard within the name {name[:100]!r}; {remedy}"
    return _exact_name_problem(word(acl.resource_type), name) or (
        _topic_problem(name) if is_topic else None
    )


def _prefix_problem(prefix: str, *, is_topic: bool) -> str | None:
    if "*" in prefix:
        meant = _meant_prefix(prefix)
        remedy = f"write {meant[:100]!r}" if meant else "write the text that the names begin with"
        return f"a star is not a wildcard in the prefix {prefix[:100]!r}; {remedy}"
    if not is_topic:
        return _exact_name_problem("prefix", prefix)
    return None if prefix in {".", ".."} else _topic_problem(prefix)


def _meant_prefix(name: str) -> str | None:
    """Return the prefix that a glob or a regular expression stands for, if it is one."""
    found = _GLOB_OR_REGEX.fullmatch(name)
    if found is None:
        return None
    is_regex = not found[1] or name.startswith("^") or "\\" in name or found[1][-1] in ".-_"
    return found[1].replace("\\", "") + ("" if is_regex else found[2] or "")


def _topic_problem(name: str) -> str | None:
    try:
        check_topic_name(name)
    except InvalidTopicError as error:
        return f"{error}; name one topic at a time" if "," in name else str(error)
    return None
