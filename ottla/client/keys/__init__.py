"""Reads by key and conditional appends.

``keys`` has the interface, and converts keys and values. ``session`` chooses brokers and retries,
and ``stream`` carries the calls to one broker.
"""
