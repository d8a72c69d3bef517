"""The parts of the transport that are not a public interface.

| runs in                      | modules                                                  |
| ---------------------------- | -------------------------------------------------------- |
| the application              | ``options``, ``routing``, ``worker_hooks``,              |
|                              | ``job_headers``, ``patience``, and the result backend:   |
|                              | ``results``, ``workflows``, ``result_keys``, ``chords``, |
|                              | ``canvas``, ``awaited``; in a worker also ``ends``       |
| the application or its relay | ``operations``, ``topics``, ``bindings``, ``outages``,   |
|                              | ``revocations``                                          |
| the relay                    | ``intake`` for queues, ``streams`` for transient messages |
|                              | and ``running`` for tasks without ``acks_late``          |

``names``, ``envelopes`` and ``requests`` are their vocabulary. ``origins`` is for erasures.

Read in this order:

* ``names.py``, ``envelopes.py`` and ``requests.py``: the vocabulary.
* ``routing.py`` and ``operations.py`` send a task; ``intake.py`` receives it.
* ``result_keys.py``, ``workflows.py`` and ``results.py``: the three layers of the result backend,
  from the lowest.
"""
