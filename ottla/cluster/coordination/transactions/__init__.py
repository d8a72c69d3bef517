"""The shell around the transaction state machine: its log, markers and service."""
