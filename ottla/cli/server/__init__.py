"""Commands that run brokers on this machine.

Read in this order:

* ``broker.py`` and ``run_broker.py``: one broker in this process.
* ``up.py`` chooses between that and a cluster, which ``local_cluster_plan.py`` configures and
  ``local_cluster.py`` runs.
* ``supervisor.py`` watches the processes, which ``fork_server.py`` and ``forked_child.py`` start.
"""
