"""HTTP: ``port`` is the server, and ``api`` has the JSON APIs that it serves."""
