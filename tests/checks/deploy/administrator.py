"""Types the commands of docs/servers.md, and looks at the cluster that they give."""

import json
import shlex
import tomllib

from tests.checks.deploy import pages
from tests.checks.deploy.applications import PASSWORD, Applications
from tests.checks.deploy.machines import wait_until

PAGE = "servers.md"
PLAN = "~/.config/ottla/prod"
BROKERS = 2
"""Per server. The first plan gets ``--brokers``, because the default depends on the cores."""

OF_THIS_MACHINE = {"load", "delays", "demotions", "disks", "leaders", "memory"}
"""Checks that may report the busy machine which all servers of the test share."""


def lines(title, block=0):
    return pages.blocks(PAGE, title)[block].splitlines()


class Administrator:
    def __init__(self, site):
        self.site = site
        self.applications = Applications(site)

    def script(self, *commands):
        """Return a script that fails if one of the commands does, even in a list with ``&&``."""
        (function,) = pages.blocks(PAGE, "Change the cluster")
        checked = "".join(f"{each}\n(exit $?)\n" for each in commands)
        return function * ("on_all" in checked) + checked

    def type_in(self, *commands, **options):
        return self.site.type_in(self.script(*commands), **options).stdout

    def refusal(self, command, **variables):
        done = self.site.type_in(self.script(command), check=False, **variables)
        assert done.returncode == 1, done.stdout
        assert "Traceback" not in done.stdout
        return done.stdout

    def interrupt_and_repeat(self, *commands, when):
        self.site.interrupt(self.script(*commands), when=when)
        return self.type_in(*commands)

    def connect_applications(self, *commands):
        self.type_in(*commands or lines("Connect applications"), OTTLA_NEW_PASSWORD=PASSWORD)
        self.applications.start(self.profile()["bootstrap_servers"])

    def ask(self, command):
        """Return the JSON of a command, whatever its exit status."""
        text = f"ottla --profile prod {command} > answer.json"
        self.site.type_in(text, check=False)
        return json.loads(self.site.read("answer.json") or "null")

    def problems(self):
        findings = self.ask("doctor --json")["findings"]
        return [
            each["problem"]
            for each in findings
            if not each["caused_by"] and each["check"] not in OF_THIS_MACHINE
        ]

    def profile(self):
        return tomllib.loads(self.site.read(f"{PLAN}.toml"))

    def console(self, server, path, password=None):
        """Return the HTTP status and the page."""
        login = shlex.quote(f"admin:{password or self.profile()['password']}")
        curl = f"curl -sS --cacert {PLAN}/ca.pem --user {login} -o page.html -w '%{{http_code}}'"
        return int(self.type_in(f"{curl} https://{server}:8092{path}")), self.site.read("page.html")

    def settles_on(self, *names):
        """Wait for a healthy cluster on these servers, and return its status."""
        found = {}

        def is_settled():
            found.update(self.ask("cluster status --json") or {})
            states = {each["state"] for each in found.get("brokers", ())}
            return states == {"serving"} and not (found["under_replicated"] or found["moving"])

        wait_until(is_settled, lambda: found, interval_s=2)
        servers = {each["name"]: each["broker_ids"] for each in found["servers"]}
        assert {name: len(ids) for name, ids in servers.items()} == dict.fromkeys(names, BROKERS)
        on = {broker_id: name for name, ids in servers.items() for broker_id in ids}
        voters = [on[each] for each in found["quorum"]["voters"]]
        assert len(voters) == len(set(voters)) == (3 if len(names) >= 3 else 1)
        return found

    def replicas(self):
        """Return the servers of each partition's replicas, by topic."""
        self.site.type_in(
            "rm -f facts.json; ottla --profile prod doctor --bundle facts.json", check=False
        )
        facts = json.loads(self.site.read("facts.json"))["facts"]
        on = {each["broker_id"]: each["address"][0] for each in facts["cluster"]["brokers"]}
        return {
            topic["name"]: [[on[at] for at in each["replicas"]] for each in topic["partitions"]]
            for topic in facts["topics"]
        }

    def has_spread_replicas(self):
        partitions = [each for its in self.replicas().values() for each in its]
        return all(len(each) == len(set(each)) == 3 for each in partitions)

    def processes(self):
        """Return the ids of the brokers' processes."""
        return {
            (name, lock.parent.name): lock.read_text()
            for name, server in self.site.servers.items()
            for lock in server.disk.glob("*/.lock")
        }

    def close(self):
        self.applications.close()
