"""What the application sends for a token, and how to find that in a record's raw bytes."""

import base64
import json

import msgspec

SCHEDULED = "__scheduled_records"
KEY = b"customer-7"
LARGE = "large"
"""A token with this word gets more text than HTTP/2's initial window."""


def text_of(token):
    return f"{token} " + 'Zoë "\\\0\r\n' * (8_000 if LARGE in token else 1)


def text_in(record):
    """Decode a record without Ottla's or Celery's code."""
    topic, value = record.topic, record.value
    if topic == SCHEDULED:  # see ottla/coordinator/scheduling/records.py
        topic, value = record.key.decode().partition("/")[0], msgspec.msgpack.decode(value[9:])[3]
    if topic == "records":
        return value.decode()
    fields = json.loads(value)
    (text,) = (
        fields["args"] if topic == "django" else json.loads(base64.b64decode(fields["body"]))[0]
    )
    return text
