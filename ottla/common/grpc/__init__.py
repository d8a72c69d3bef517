"""Shared by the gRPC servers for clients and for brokers: errors as statuses, and streams.

Read in this order: :mod:`.errors`, :mod:`.streams`, then :mod:`.mapping`, which converts values and
messages by field name. The modules that are named after a service convert its other messages.
"""
