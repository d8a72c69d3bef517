"""``ottla server``: installs and changes a cluster whose unit is the server, not the broker.

The workstation keeps a *plan*, and writes a *join file* from it for each server. ``install`` makes
one server match its join file, and then the cluster. Every change takes these two steps, and each
step derives what is left to do from what it finds, so it can be interrupted and repeated.

Read in this order:

===================  ========================================================================
``join_file``        what a server is told, and how that is validated
``plan``             how plans change, as pure functions
``backup_plan``      the location, schedule and keys of continuous backups
``prometheus``       the files for Prometheus
``workstation``      ``plan``: keeps the files, and checks the rounds of a new CA
``layout``           a server's files, ports and broker settings
``machine``          the operating system, which tests replace
``checks``           what must hold before a server is changed
``trial``            has systemd try the service, without starting or stopping it
``start_checks``     what the service checks in such a trial
``lineage``          whether a plan descends from the installed one; pure
``founding``         whether a server may create the cluster; pure
``admission``        asks the other servers for the facts that these two need
``install``          the steps on one server
``backup_service``   the last of these steps, which starts the backups
``membership``       which voters, replicas and brokers the cluster should have; pure
``converge``         makes these changes
``waiting``          the probes of a whole server, and when it may restart
``own_cluster``      how root's client commands reach the cluster without a profile
``running``          ``run`` and ``restart``
===================  ========================================================================
"""
