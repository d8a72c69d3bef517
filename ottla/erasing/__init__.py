"""Decides which records an erasure (:mod:`ottla.model.erasures`) selects, and removes them."""
