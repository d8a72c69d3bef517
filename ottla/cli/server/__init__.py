"""Commands that run brokers on this machine.

Read in this order:

* ``broker.py`` and ``run_broker.py``: one broker in this process.
* ``up.py`` chooses between that and a cluster, which ``local_cluster_plan.py`` configures and
  ``local_cluster.py`` runs.
* ``supervisor.py`` watches the processes, which ``forked_child.py`` forks. ``fork_server.py``
  has it fork brokers for tests.
"""
