"""Checks of logins, rules, quotas and super users. Findings name no user, for bug reports."""

from collections import defaultdict
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from ottla.common.config.brokers.access_settings import GRPC_LOGIN, METRICS_LOGIN
from ottla.common.config.brokers.broker_config import (
    BadConfigurationError,
    BrokerConfig,
    broker_config,
)
from ottla.common.config.brokers.entrances import entrances, metrics_need_login
from ottla.model.unmatchable import is_unmatchable_super_user
from ottla.model.wording import counted, named, plural
from ottla.tools.health.facts import Facts
from ottla.tools.health.finding import Finding, Severity

_OF_ENTRANCES: Final = (
    *("listeners", "listener.security.protocol.map", "grpc.listen", "grpc.security.protocol.map"),
    *("ssl.certificate.location", "ssl.key.location", "ssl.ca.location", "ssl.client.auth"),
    *("authorizer.enable", "authorizer.metrics.names.enable", GRPC_LOGIN, METRICS_LOGIN),
)


def check_entrances(facts: Facts) -> Iterator[Finding]:
    """Find listeners without a login, and brokers without rules, if others have them."""
    configs = dict(_configs(facts))
    without_login: dict[str, list[int]] = defaultdict(list)
    has_logins = False
    for broker_id, config in configs.items():
        for each in entrances(config):
            has_logins |= each.needs_login
            if not each.needs_login:
                without_login[each.name].append(broker_id)
        if config.access.metrics_have_names and not metrics_need_login(config):
            without_login["/metrics"].append(broker_id)
    if has_logins and without_login:
        listed = "; ".join(f"{name} of broker {named(ids)}" for name, ids in without_login.items())
        yield Finding(
            severity=Severity.ERROR,
            check="access",
            problem=f"Some listeners need a login, but anonymous clients get in here: {listed}.",
            remedy="Move the clients to listeners with SASL or mutual TLS, and remove the others. "
            f"Remove {GRPC_LOGIN} and {METRICS_LOGIN} where they are false.",
        )
    without_rules = [number for number, each in configs.items() if not each.access.is_enforced]
    if 0 < len(without_rules) < len(configs):
        yield Finding(
            severity=Severity.ERROR,
            check="access",
            problem=f"Other brokers enforce rules, but clients of broker {named(without_rules)} "
            "may do everything.",
            remedy="Set authorizer.enable=true on every broker.",
        )


def _configs(facts: Facts) -> Iterator[tuple[int, BrokerConfig]]:
    """Yield the settings of the entrances of each broker that has described them."""
    for broker_id, settings in sorted(facts.broker_settings.items()):
        if values := {key: settings[key] for key in _OF_ENTRANCES if key in settings}:
            with suppress(BadConfigurationError):  # a later version may have other values
                yield broker_id, broker_config(values, default_log_dir=Path())


def check_unmatchable(facts: Facts) -> Iterator[Finding]:
    """Find stored rules and quotas that match no request."""
    found = facts.unmatchable
    for count, what, effect, command in (
        (found.denying_rules, "deny rule", "denied", "ottla acl list"),
        (found.allowing_rules, "allow rule", "allowed", "ottla acl list"),
        (found.quotas, "quota", "limited", "ottla quota list"),
    ):
        if count:
            yield Finding(
                severity=Severity.WARNING,
                check="access",
                problem=f"{counted(count, what)} cannot match any request, so nothing "
                f"is {effect} by {plural(count, 'it', 'them')}.",
                remedy="Replace each one; the list marks them, with what was probably meant.",
                command=command,
            )


def check_super_users(facts: Facts) -> Iterator[Finding]:
    """Find brokers with an entry in ``super.users`` that names no client."""
    brokers = [
        broker_id
        for broker_id, settings in sorted(facts.broker_settings.items())
        if any(
            map(is_unmatchable_super_user, filter(None, settings.get("super.users", "").split(";")))
        )
    ]
    if brokers:
        yield Finding(
            severity=Severity.WARNING,
            check="access",
            problem=f"super.users of broker {named(brokers)} has an entry that matches no client.",
            remedy="Separate principals with semicolons, use no stars, and write a certificate's "
            "subject without spaces after its commas: User:admin;User:CN=ops,O=Example.",
        )
