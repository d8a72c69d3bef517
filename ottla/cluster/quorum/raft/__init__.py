"""The metadata quorum: engine thread, links, handshake; runs :mod:`ottla.controller.raft`."""
