"""``ottla connect``: runs a Kafka Connect worker, and manages its connectors.

Read in this order:

``commands.py`` and ``loader_commands.py`` have the options and the help. ``up.py`` runs a worker,
and ``run.py`` adds, lists and removes connectors. ``snapshot.py`` and ``wait.py`` follow a source.
``load.py``, ``letters.py`` and ``verify.py`` are for loaders.
"""
