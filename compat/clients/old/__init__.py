"""Old versions of clients."""
