"""The attributes of spans, following OpenTelemetry's conventions for messaging.

The system is ``kafka``, as the spans of Kafka's clients call the same topics: so tools that draw
who sends to whom show each topic once.
"""

from typing import Final

from opentelemetry.trace import Span, StatusCode

CLIENT_ID: Final = "messaging.client.id"
GROUP: Final = "messaging.consumer.group.name"
PARTITION: Final = "messaging.destination.partition.id"
OFFSET: Final = "messaging.kafka.offset"
RECORD_COUNT: Final = "messaging.batch.message_count"
OPERATION_TYPE: Final = "messaging.operation.type"

Attributes = dict[str, str | int]


def operation(name: str, topic: str) -> Attributes:
    """Return the attributes that every span has."""
    return {
        "messaging.system": "kafka",
        "messaging.operation.name": name,
        "messaging.destination.name": topic,
    }


def mark_failed(span: Span, error: BaseException) -> None:
    """Say in a span why its operation failed."""
    span.set_attribute("error.type", type(error).__name__)
    span.set_status(StatusCode.ERROR, str(error))
