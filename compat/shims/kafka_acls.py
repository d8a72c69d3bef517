"""``kafka-acls.sh --add`` and ``--remove``, as far as librdkafka's tests use them: for topics."""

import argparse

from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AdminClient,
    ResourcePatternType,
    ResourceType,
)

TIMEOUT_S = 30.0


def main() -> None:
    """Do it, and wait until it is done."""
    parser = argparse.ArgumentParser()
    parser.add_argument("--bootstrap-server", required=True)
    parser.add_argument("--topic", required=True)
    parser.add_argument("--operation", required=True)
    for permission in ("allow", "deny"):
        parser.add_argument(f"--{permission}-principal")
        parser.add_argument(f"--{permission}-host")
    for flag in ("add", "remove", "force"):
        parser.add_argument(f"--{flag}", action="store_true")
    asked = parser.parse_args()
    allows = asked.allow_principal is not None
    rule = (
        ResourceType.TOPIC,
        asked.topic,
        ResourcePatternType.LITERAL,
        asked.allow_principal if allows else asked.deny_principal,
        (asked.allow_host if allows else asked.deny_host) or "*",
        AclOperation[asked.operation.upper()],
        AclPermissionType.ALLOW if allows else AclPermissionType.DENY,
    )
    admin = AdminClient({"bootstrap.servers": asked.bootstrap_server})
    if asked.remove:
        done = admin.delete_acls([AclBindingFilter(*rule)])
    else:
        done = admin.create_acls([AclBinding(*rule)])
    for future in done.values():
        future.result(TIMEOUT_S)


if __name__ == "__main__":
    main()
