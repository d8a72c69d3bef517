"""Sends the same requests to Apache Kafka and to Ottla, as users with few rights, and compares.

``users`` has who sends, ``probes`` what is sent, ``messages`` how a request is built and what is
compared of a response, ``server`` the connections and the state that both servers start with, and
``comparison`` and ``deliberate`` the verdict.
"""
