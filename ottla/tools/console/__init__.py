"""The console: web pages on the broker's HTTP port that show and change the cluster.

It is an ordinary client (:mod:`ottla.client`) of the broker that serves it, and acts as the user
who is logged in, so it has exactly that user's rights.

Read in this order:

* ``application.py``: the routes. ``guard.py`` and ``clients.py`` admit a request, and act as its
  user.
* ``page.py``: what each handler gets. ``transactions.py`` is a short example of one.
* ``forms.py``: how a form does what its page showed, once.
* ``records.py``, ``selection.py``, ``search.py`` and ``browsing.py``: the search for records, which
  is the hardest page.
"""
