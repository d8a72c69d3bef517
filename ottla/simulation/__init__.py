"""Deterministic simulation: whole clusters on simulated I/O, with injected faults and checkers."""
