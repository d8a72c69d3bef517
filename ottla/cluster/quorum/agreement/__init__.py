"""The shell of :mod:`ottla.controller.agreement`: the time and settings that peers have confirmed.

Read :mod:`.exchange` first, which carries views in heartbeats, then :mod:`.clock` and
:mod:`.settings`, which give the results to the rest of the broker.
"""
