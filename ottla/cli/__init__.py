"""The `ottla` command, with one module per noun."""
