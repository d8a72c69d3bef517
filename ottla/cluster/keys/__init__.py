"""Reads by key and conditional appends: the index on every replica, and the leader's side."""
