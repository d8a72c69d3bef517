"""Runs :mod:`ottla.controller`, finds the current controller, and stays registered with it."""
