"""Runs the unit for continuous backups on a server."""

from tests.checks.deploy.machines import wait_until

UNIT = "ottla-backup"
KEYS = {"AWS_ACCESS_KEY_ID": "unused", "AWS_SECRET_ACCESS_KEY": "unused"}


def check_backs_up_and_stops(site, name, script, **variables):
    """The unit's private /tmp stands in for a bucket."""
    server = site.servers[name]
    site.type_on(name, script, LOCATION="/tmp/backups", **KEYS, **variables)
    wait_for_a_backup(server)
    server.run(f"systemctl stop {UNIT}")
    assert server.property(UNIT, "Result") == "success"
    assert server.property(UNIT, "ExecMainCode") == "1"  # exited, not killed
    server.run(f"systemctl disable {UNIT}")


def wait_for_a_backup(server):
    def has_succeeded():
        metrics = server.run("curl -s 127.0.0.1:8192/metrics", check=False).stdout
        return "ottla_backup_last_success_timestamp_seconds 1." in metrics

    wait_until(has_succeeded, lambda: server.journal(UNIT))
