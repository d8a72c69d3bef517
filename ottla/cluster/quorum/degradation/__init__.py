"""The shell of :mod:`ottla.controller.degradation`: measures delays, and demotes brokers.

Read :mod:`.meter` first, then :mod:`.prober`, which measures, and :mod:`.demoter`, which acts.
"""
