"""The `ottla` command, with one module per noun.

Read in this order:

* ``main.py`` and ``lazy_group.py``: how a command is found, and how its errors are reported.
* ``connection.py``, ``admin_call.py`` and ``output.py``: what most commands use.
* ``transaction`` is a short example of a noun. Options and help are apart from the code that runs,
  which is imported only when it is needed.
* ``server`` runs brokers, and ``records`` produces and consumes.
"""
