"""The import path that 0.2.0 offered for :mod:`ottla.streams.retrying_sink`; pickles name it."""

from ottla.streams.retrying_sink import (
    OnRefused,
    Record,
    RejectedError,
    RetryingSink,
    SinkUnavailableError,
)

__all__ = ["AwayError", "OnRefused", "PatientSink", "Record", "RefusedError"]

AwayError = SinkUnavailableError
PatientSink = RetryingSink
RefusedError = RejectedError
