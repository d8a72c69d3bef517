"""The import path that 0.2.0 offered for :mod:`ottla.streams.retrying_sink`; pickles name it."""

from ottla.streams.retrying_sink import Record, RejectedError, RetryingSink, SinkUnavailableError

__all__ = ["AwayError", "PatientSink", "Record", "RefusedError"]

AwayError = SinkUnavailableError
PatientSink = RetryingSink
RefusedError = RejectedError
