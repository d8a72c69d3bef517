"""Opens the envelope of a Celery task, so that an erasure can select it by its arguments."""

import base64
import json
from contextlib import suppress
from typing import Any, Final

_ENVELOPE_FIELDS: Final = {"body", "content-type", "headers", "properties"}


def task_content(value: dict[str, Any]) -> dict[str, Any]:
    """Return ``kwargs``, ``args``, ``headers`` and the workflow of a task; any other value as is.

    Only JSON is decoded, because other serializers may run code.
    """
    if not value.keys() >= _ENVELOPE_FIELDS or value["content-type"] != "application/json":
        return value
    with suppress(ValueError, TypeError, LookupError, AttributeError):
        is_base64 = value["properties"].get("body_encoding") == "base64"
        body = json.loads(base64.b64decode(value["body"]) if is_base64 else value["body"])
        if isinstance(body, dict):  # version 1 of Celery's protocol
            return {**body, "headers": value["headers"]}
        args, kwargs, workflow = body
        return {"kwargs": kwargs, "args": args, "headers": value["headers"], **(workflow or {})}
    return value
