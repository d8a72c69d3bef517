"""Two administrators and their servers, without files, sockets or processes.

Every decision is made by the product: plans by ``plan``, admission by ``founding`` and ``lineage``,
membership by ``membership``, and registration by a real controller. This module only carries the
decisions out, in the order of ``install``, and checks what must never happen.
"""

import random
import re
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import count

from ottla.cli.deployment import plan as plans
from ottla.cli.deployment.founding import check_may_found
from ottla.cli.deployment.layout import Installation
from ottla.cli.deployment.lineage import Witnessed, check_may_install, to_record
from ottla.cli.deployment.membership import changes_for
from ottla.cli.failure import CommandError
from ottla.common.security.expiry import DAY_MS
from ottla.controller.requests import RecordServerPlan, UnregisterBroker
from ottla.model.errors import PolicyViolationError
from ottla.model.replacing import replace
from tests.controller.metadata import Metadata

NAMES = "abcdef"
TYPO = "typo"
"""A name that no machine has."""


class InterruptedCommandError(Exception):
    pass


@dataclass
class Machine:
    installed: Installation | None = None
    number: int | None = None
    """The server whose data is on its disk."""
    is_reachable: bool = True
    withdrawn_authorities: set = field(default_factory=set)


def authorities_of(installed):
    return set(installed.cluster.authorities.split("-----BEGIN")[1:]) if installed else set()


class Site:
    """One generated history. ``actions`` tells it when a check fails."""

    def __init__(self, seed, *, may_install=check_may_install, may_found=check_may_found):
        self.chance = random.Random(seed)
        self.may_install, self.may_found = may_install, may_found
        self.now_ms = 1_800_000_000_000
        self.machines = {name: Machine() for name in NAMES}
        plan = plans.new_plan("prod", NAMES[: self.chance.randint(1, 4)], now_ms=self.now_ms)
        self.workstations = [self.revised(plan)] * 2
        self.join_files = [self.workstations[0]]
        self.metadata, self.voters = None, {100}
        self.passwords, self.removed = [], set()
        self.incarnations = count(1)
        self.actions = []

    @property
    def image(self):
        return self.metadata.machine.image

    def revised(self, plan):
        self.now_ms += 60_000
        return plans.revised(plan, now_ms=self.now_ms)

    # --- What people and machines do ---

    def run(self, actions):
        for _ in range(actions):
            self.act()

    def act(self):
        weights = {
            self.change_plan: 5,
            self.copy_plan: 1,
            self.recover_plan: 1,
            self.install_everywhere: 4,
            self.install_anything: 7,
            self.toggle_firewall: 2,
            self.boot: 2,
            self.wipe: 1,
        }
        (action,) = self.chance.choices([*weights], [*weights.values()])
        self.actions.append(action.__name__)
        with suppress(CommandError, InterruptedCommandError):
            action(self.chance.randrange(2), self.chance.choice(NAMES))

    def change_plan(self, who, name):
        plan = self.workstations[who]
        match self.chance.randrange(7):
            case 0 | 1:
                plan = replace(plan, password=plans.new_password())
            case 2:
                plan = plans.with_servers(plan, added=[name], removed=())
            case 3:
                removed = self.chance.choice([*plan.cluster.names, TYPO])
                added = self.chance.choice([name, name, TYPO])
                plan = plans.with_servers(plan, added=[added], removed=[removed])
            case 4 | 5 if plan.ca_round == plans.SETTLED or self.is_everywhere(plan):
                plan = plans.in_round(plan, plan.ca_round % 3 + 1, now_ms=self.now_ms)
        self.save(who, plan)

    def save(self, who, plan):
        self.workstations[who] = self.revised(plan)
        self.join_files.append(self.workstations[who])

    def is_everywhere(self, plan):
        machines = [self.machines.get(name, Machine()) for name in plan.cluster.names]
        return all(each.installed and each.installed.cluster == plan.cluster for each in machines)

    def copy_plan(self, who, _):
        self.workstations[who] = self.workstations[1 - who]

    def recover_plan(self, who, name):
        if (installed := self.machines[name].installed) is not None:
            self.now_ms += 60_000
            self.save(who, plans.recovered_plan(installed, now_ms=self.now_ms))

    def install_everywhere(self, who, _):
        plan = self.workstations[who]
        for name in plan.cluster.names:
            self.install(plan, name, is_new=self.metadata is None)

    def install_anything(self, *_):
        """Use any file that was ever written, with or without ``--new``, and maybe stop midway."""
        plan = self.chance.choice(self.join_files[-self.chance.choice([1, 3, 100]) :])
        name, is_new = self.chance.choice(plan.cluster.names), self.chance.random() < 0.5
        self.install(plan, name, is_new=is_new, steps=self.chance.randint(1, 8))

    def toggle_firewall(self, _, name):
        self.machines[name].is_reachable = self.chance.random() < 0.5

    def boot(self, _, name):
        if self.machines[name].number is not None and self.reaches_cluster(name):
            with suppress(PolicyViolationError):
                self.register(name)

    def wipe(self, _, name):
        """Lose a whole server. Within a week, nothing could tell the founder from a new one."""
        machine = self.machines[name]
        if machine.number == 1:
            self.now_ms += 8 * DAY_MS
        if len(self.members()) > 2:
            self.machines[name] = Machine()

    # --- The steps of an installation ---

    def install(self, plan, name, *, is_new=False, steps=100):
        """Return whether the server runs, as opposed to waiting for the other servers."""
        self.actions.append(f"  {name} gets {plan.cluster.revision}, new: {is_new}, {steps} steps")
        for step, _ in enumerate(self.steps(plan, name, is_new), 1):
            if step == steps:
                raise InterruptedCommandError
        if not self.reaches_cluster(name):
            return False
        assert self.passwords[-1] == plan.password, "status 0 with another password"
        assert self.image.server_plan.revision == plan.cluster.revision, "status 0, but outdated"
        assert self.image.brokers[plan.cluster.server(name).number * 100].host == name
        return True

    def steps(self, plan, name, is_new):
        machine, number = self.machines.get(name), plan.cluster.server(name).number
        if machine is None or machine.number not in {None, number}:
            raise CommandError(f"{name} does not exist, or has the data of another server")
        founds = is_new and machine.number is None
        self.agree(plan, name, machine.installed)
        if founds:
            running = self.members() if machine.is_reachable else []
            self.may_found(
                plan.cluster, name, machine.installed, running=running, now_ms=self.now_ms
            )
            assert self.metadata is None, "a second cluster"
            self.metadata = Metadata()
        elif machine.number is None and not self.reaches_cluster(name):
            raise CommandError("no other server is reachable")
        else:
            yield
        is_joining = number * 100 not in self.image.brokers
        self.write_files(plan, name)
        yield
        if not self.reaches_cluster(name):
            return
        try:
            self.register(name)
        except PolicyViolationError as error:
            raise CommandError(str(error)) from error
        yield
        self.agree(plan, name, None)
        self.set_password(plan.password)
        yield
        yield from self.converge(plan, is_joining)

    def members(self):
        """Return the reachable servers that have data, and were not removed."""
        return [
            name
            for name, each in self.machines.items()
            if each.is_reachable and each.number not in {None, *self.removed}
        ]

    def reaches_cluster(self, name):
        return self.machines[name].is_reachable and bool(self.members())

    def agree(self, plan, name, installed):
        if not self.reaches_cluster(name):
            self.may_install(plan, name, installed, None)
            return
        recorded, brokers = self.image.server_plan, self.image.brokers
        hosts = {broker_id: each.host for broker_id, each in brokers.items()}
        self.may_install(plan, name, installed, Witnessed(plan=recorded, hosts=hosts))
        replaced = recorded.revision if recorded else 0
        self.metadata.submit(
            RecordServerPlan(plan=to_record(plan, name), replaces_revision=replaced)
        )

    def write_files(self, plan, name):
        machine = self.machines[name]
        before = machine.installed
        machine.number = plan.cluster.server(name).number
        machine.installed = Installation(
            cluster=plan.cluster, server_name=name, brokers=1, ancestry=plan.ancestry
        )
        trusted = authorities_of(machine.installed)
        assert trusted.isdisjoint(machine.withdrawn_authorities), "a withdrawn CA returns"
        if before and before.cluster.revision in plan.ancestry.revisions:
            machine.withdrawn_authorities |= authorities_of(before) - trusted

    def register(self, name):
        number = self.machines[name].number
        self.metadata.register(number * 100, incarnation=next(self.incarnations), host=name)
        assert number not in self.removed, "a removed server returns"

    def set_password(self, password):
        assert password not in self.passwords[:-1], "a withdrawn password returns"
        if [password] != self.passwords[-1:]:
            self.passwords.append(password)

    def converge(self, plan, is_joining):
        running = {self.machines[name].number * 100 for name in self.members()}
        brokers = {
            broker_id: replace(each, fenced=broker_id not in running)
            for broker_id, each in self.image.brokers.items()
        }
        image = replace(self.image, brokers=brokers)
        changes = changes_for(plan.cluster, image, self.voters, is_joining=is_joining)
        self.voters = changes.voters
        assert self.voters, "no voter is left"
        for broker_id in changes.leaving:
            yield
            assert broker_id not in self.voters, "a voter leaves"
            self.metadata.submit(UnregisterBroker(broker_id=broker_id))
            self.removed.add(broker_id // 100)

    # --- The way out ---

    def follow_advice(self):
        """Open the firewalls, and do what errors say until the plan is installed everywhere."""
        for machine in self.machines.values():
            machine.is_reachable = True
        errors = []
        while len(errors) < 12:
            try:
                self.install_what_exists()
            except CommandError as error:
                errors.append(error.message)
                self.actions.append(error.message)
                self.do_as_told(error.message, earlier=errors[:-1])
            else:
                return
        raise AssertionError("the advice goes in a circle")

    def install_what_exists(self):
        plan = self.workstations[0]
        for server in plan.cluster.servers:
            machine = self.machines.get(server.name)
            if machine is not None and machine.number in {None, server.number}:
                assert self.install(plan, server.name)

    def do_as_told(self, message, *, earlier):
        plan = self.workstations[0]
        source = re.search(r"ssh (\w+) cat", message)
        removed = re.match(r"(\w+) was removed from", message)
        missing = re.search(r"add (\w+) to this plan", message)
        if "copy ~/.config" in message and not earlier:
            self.save(0, self.workstations[1])
        elif missing and message in earlier:
            self.save(0, plans.with_servers(plan, added=[missing[1]], removed=()))
        elif removed or (down := re.search(r"while (\w+)", message)):
            name = (removed or down)[1]
            if removed:
                self.replace_server(plan, name)
            else:
                self.install(plan, name)
        elif source and self.machines[source[1]].installed:
            self.recover_plan(0, source[1])
        else:
            assert source, message
            self.recover_from_another(source[1])

    def replace_server(self, plan, name):
        """Remove a server, empty its machine, and add that as a new server."""
        spare = f"spare{next(self.incarnations)}"
        self.machines[spare] = Machine()
        self.save(0, plans.with_servers(plan, added=[spare], removed=[name]))

    def recover_from_another(self, lost):
        """The server that the advice names is lost, so the plan has to add it again."""
        latest = max(self.members(), key=lambda n: self.machines[n].installed.cluster.revision)
        self.recover_plan(0, latest)
        self.save(0, plans.with_servers(self.workstations[0], added=[lost], removed=()))
