"""Interfaces to files, clocks and tasks, and their production implementations."""
