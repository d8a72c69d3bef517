"""The state machine of scheduled records: what is pending, what is due, and where it goes."""
