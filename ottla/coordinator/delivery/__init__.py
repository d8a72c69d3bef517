"""The state machine that delivers one partition's records to a share group."""
