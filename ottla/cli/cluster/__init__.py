"""`ottla cluster`.

Read in this order:

* ``commands.py``: the options and help of the subcommands.
* ``status_command.py`` and ``status_output.py`` print the figures of
  :mod:`ottla.tools.health.status`.
* ``rebalance.py`` moves replicas: ``cluster_view.py`` and ``reassignment.py`` make the plan, and
  ``reassignment_run.py`` follows it.
* ``growth.py`` decides what ``grow.py`` does.
"""
