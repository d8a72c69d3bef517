"""The rights that each route of the schema registry requires.

Requests are about subjects that do not exist where that is possible, so that they change nothing
and need no parser: anything but 403 means that the rights were sufficient.
"""

from ottla.broker.http.api.registry.routes import routes_of
from tests.broker.http.port.clients import request
from tests.integration.access.rights import NO_RIGHT, Row
from tests.integration.access.secured_broker import TOPIC, SecuredBroker

REGISTRY_ROUTES = {f"{route.method} {route.path}" for route in routes_of(None)}

ADMINISTER = "alter cluster"
READ = f"describe topic or {ADMINISTER}"
READ_SHARED = "describe topic or describe cluster"
CONFIGURE = f"alter_configs topic or {ADMINISTER}"
SCHEMA = {"schema": "", "references": [{"name": "a", "subject": f"{TOPIC}-key", "version": 9}]}
UNUSED_GUID = "00000000-0000-0000-0000-000000000000"


def row(route: str, requires: str, body=None, *, shared=False, variant="", query="") -> Row:
    method, pattern = route.split()
    subject = "common.proto" if shared else f"{TOPIC}-none-value"
    path = pattern.format(subject=subject, version=1, id=999, guid=UNUSED_GUID) + query

    async def is_served(broker: SecuredBroker) -> bool:
        port = int(broker.broker.addresses.schema_registry.rpartition(":")[2])
        reply = await request(port, method, path, body, authorization=broker.authorization)
        assert reply.status in (200, 403, 404, 422), (route, reply)
        return reply.status != 403

    variant = variant or "of a shared subject" * shared
    return Row(route, requires, is_served, variant, on_any_name=requires == READ_SHARED)


SUBJECT, VERSION = "/subjects/{subject}", "/subjects/{subject}/versions/{version}"

REGISTRY_ROWS = [
    *(
        row(f"GET {path}", NO_RIGHT)  # the lists contain what the user may read
        for path in ("/", "/contexts", "/schemas/types", "/schemas", "/subjects")
    ),
    row("POST /", NO_RIGHT),
    *(row(f"GET /v1/metadata/{name}", NO_RIGHT) for name in ("id", "version", "deployment")),
    row("GET /schemas/guids/{guid}/ids", READ_SHARED),
    *(
        row(f"GET {path}", READ_SHARED)
        for path in (
            *(f"/schemas/ids/{{id}}{end}" for end in ("", "/schema", "/subjects", "/versions")),
            *("/schemas/guids/{guid}", "/schemas/next-id", "/settings", "/config", "/mode"),
        )
    ),
    *(
        row(f"GET {path}", READ)
        for path in (
            *(f"{VERSION}{end}" for end in ("", "/schema", "/referencedby")),
            *(f"{SUBJECT}/versions", "/config/{subject}", "/mode/{subject}"),
        )
    ),
    row(f"GET {VERSION}", READ_SHARED, shared=True),
    row(f"POST {SUBJECT}", READ, SCHEMA),
    row(f"POST /compatibility{SUBJECT}/versions", READ, SCHEMA),
    row(f"POST /compatibility{VERSION}", READ, SCHEMA),
    row(f"POST {SUBJECT}/versions", f"write topic and describe topic or {ADMINISTER}", SCHEMA),
    row(f"POST {SUBJECT}/versions", ADMINISTER, SCHEMA | {"id": 5}, variant="as an import"),
    row(
        f"POST {SUBJECT}/versions",
        f"write topic and describe topic and {CONFIGURE}",
        SCHEMA,
        variant="without a compatibility check",
        query="?force=true",
    ),
    row(f"DELETE {SUBJECT}", f"delete topic or {ADMINISTER}"),
    row(f"DELETE {SUBJECT}", ADMINISTER, shared=True),
    row(f"DELETE {VERSION}", f"delete topic or {ADMINISTER}"),
    row("PUT /config/{subject}", CONFIGURE, {"compatibility": "BACKWARD"}),
    row("PUT /config/{subject}", ADMINISTER, {"compatibility": "BACKWARD"}, shared=True),
    row("PUT /mode/{subject}", CONFIGURE, {"mode": "READWRITE"}),
    row("PUT /mode/{subject}", ADMINISTER, {"mode": "IMPORT"}, variant="to import"),
    *(
        row(f"DELETE {path}/{{subject}}", f"describe topic and {CONFIGURE}")
        for path in ("/config", "/mode")
    ),
    row("PUT /config", ADMINISTER, {"compatibility": "BACKWARD"}),
    row("PUT /mode", ADMINISTER, {"mode": "READWRITE"}),
    row("DELETE /config", ADMINISTER),
    row("DELETE /mode", ADMINISTER),
    row("PUT /schemas/next-id", ADMINISTER, {"nextId": 1}),
]
