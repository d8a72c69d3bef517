"""Decides the contracts of topics (:mod:`ottla.model.contract`), and tells them to writers.

The write path takes no part. A broker examines a topic only when one of Ottla's writers first has a
key for it. :mod:`.sampling` reads the latest records from their leaders, whichever client, mirror
or restore wrote them. :mod:`.learning` has the controller store what they show, or else what the
new key shows. :mod:`.service` applies the caller's rights, and adds the schemas.
"""
