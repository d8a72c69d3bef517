"""Whatever is done to a plan, brokers keep their ids and servers keep trusting each other."""

import random
from contextlib import suppress

import pytest

from ottla.cli.deployment import plan as plans
from ottla.cli.failure import CommandError
from ottla.common.security.certificates import checked_credential, expiry_ms
from ottla.common.security.chains import hosts_in

NOW_MS = 1_800_000_000_000
NAMES = [f"{letter}.example" for letter in "abcdefg"]


def new(*names):
    return plans.new_plan("prod", names, now_ms=NOW_MS)


def history(seed):
    """Yield pairs of successive plans."""
    chance = random.Random(seed)
    plan = new(*NAMES[: chance.randint(1, 4)])
    for _ in range(40):
        now_ms, after = NOW_MS + chance.randint(-5, 5), plan
        with suppress(CommandError):
            match chance.randrange(8):
                case 0 | 1 | 2:
                    added, removed = (chance.sample(NAMES, chance.randint(0, 2)) for _ in "ar")
                    after = plans.with_servers(plan, added=added, removed=removed)
                    assert plans.with_servers(after, added=added, removed=removed) == after
                    assert {*after.cluster.names} == {*plan.cluster.names, *added} - {*removed}
                case 3 | 4 | 5 | 6:
                    wanted = chance.randint(1, 3)
                    after = plans.in_round(plan, wanted, now_ms=now_ms)
                    assert plans.in_round(after, wanted, now_ms=now_ms) == after
                    assert after.password == plan.password
                case _:
                    after = plans.recovered_plan(plan, now_ms=now_ms)
        after = plans.revised(after, now_ms=now_ms)
        yield plan, after
        plan = after


@pytest.mark.parametrize("seed", range(10))
def test_servers_keep_their_numbers_and_none_is_used_again(seed):
    for before, after in history(seed):
        old, now = before.cluster, after.cluster

        assert {*old.servers, *old.removed} <= {*now.servers, *now.removed}
        assert {*old.removed} <= {*now.removed}
        assert all(each.number > old.last_number for each in {*now.servers} - {*old.servers})
        assert len(now.servers) >= min(3, len(old.servers))
        assert now.cluster_id == old.cluster_id
        assert now.revision > old.revision


@pytest.mark.parametrize("seed", range(10))
def test_servers_of_successive_plans_trust_each_other(seed):
    presented = None
    for before, after in history(seed):
        issuers = [presented or before.authority_certificate]
        presented = issuers[0] if after.ca_round == plans.TRUSTING else after.authority_certificate

        for issuer in (*issuers, presented):
            assert issuer in before.cluster.authorities
            assert issuer in after.cluster.authorities
        if after.ca_round == plans.SETTLED:
            assert after.cluster.authorities == presented


def test_only_the_first_round_lets_servers_keep_their_certificates():
    plan, kept = new("a"), []
    for ca_round in (1, 2, 3):
        plan = plans.in_round(plan, ca_round, now_ms=NOW_MS)
        join = plans.join_file(plan, plan.cluster.servers[0], days=1, now_ms=NOW_MS)
        kept.append((plan.ca_round, join.keeps_credentials))

    assert kept == [(1, True), (2, False), (3, False)]


def test_round_cannot_be_skipped():
    with pytest.raises(CommandError, match="use --new-ca 1 first"):
        plans.in_round(new("a"), 2, now_ms=NOW_MS)
    with pytest.raises(CommandError, match="use --new-ca 2 first"):
        plans.in_round(plans.in_round(new("a"), 1, now_ms=NOW_MS), 3, now_ms=NOW_MS)


def test_certificates_name_only_their_server_and_no_file_has_the_key_of_the_ca(tmp_path):
    plan = new("a.example", "b.example")
    join = plans.join_file(plan, plan.cluster.servers[1], days=10, now_ms=NOW_MS)
    content = join.credentials["broker-231"].encode()
    (tmp_path / "broker.pem").write_bytes(content)

    assert hosts_in(tmp_path / "broker.pem") == ["b.example"]
    assert expiry_ms(content) == NOW_MS + 10 * 86_400_000
    assert checked_credential(content, "broker-231", plan.cluster.authorities.encode())
    assert plan.authority_key not in "".join([join.cluster.authorities, *join.credentials.values()])


def test_number_of_brokers_applies_to_the_named_servers_and_to_later_ones():
    plan = plans.with_brokers(plans.with_brokers(new("a", "b"), 2, ()), 4, ["b"])
    plan = plans.with_servers(plan, added=["c"], removed=())

    assert [each.brokers for each in plan.cluster.servers] == [2, 4, 4]


@pytest.mark.parametrize(
    ("added", "removed", "message"),
    [
        ([], ["c"], "need 3 servers, but only 2 would be left"),
        (["c"], ["c"], "install its join file with --replace"),
        (["d"], ["x"], "x is not a server of prod; specify one of a, b, c"),
    ],
)
def test_impossible_change_is_rejected(added, removed, message):
    with pytest.raises(CommandError, match=message):
        plans.with_servers(new("a", "b", "c"), added=added, removed=removed)
