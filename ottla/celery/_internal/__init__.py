"""The parts of the transport that are not a public interface.

| runs in                      | modules                                                  |
| ---------------------------- | -------------------------------------------------------- |
| the application              | ``options``, ``routing``, ``worker_hooks``,              |
|                              | and the result backend: ``results``, ``chords``          |
| the application or its relay | ``operations``, ``topics``, ``bindings``, ``outages``,   |
|                              | ``revocations``                                          |
| the relay                    | ``intake`` for queues, ``streams`` for transient messages |

``names``, ``envelopes`` and ``requests`` are their vocabulary.
"""
