"""The journal of a data directory: one write makes small appends to many logs durable."""
