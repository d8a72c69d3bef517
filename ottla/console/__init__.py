"""The console: web pages on the broker's HTTP port that show and change the cluster.

It is an ordinary client (:mod:`ottla.client`) of the broker that serves it, and acts as the user
who is logged in, so it has exactly that user's rights.
"""
