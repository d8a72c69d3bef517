"""Publishes plain records at any broker: the service behind ``PubSub.Publish`` and HTTP."""
