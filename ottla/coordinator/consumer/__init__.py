"""Groups of the consumer protocol (KIP-848): the coordinator assigns the partitions.

Read in this order:

* ``member.py``, ``members.py`` and ``state.py``: what a group consists of.
* ``group.py`` handles its requests.
* ``subscriptions.py`` and ``target_assignment.py`` decide who should have each partition, and
  ``current_assignment.py`` moves one member towards that.
"""
