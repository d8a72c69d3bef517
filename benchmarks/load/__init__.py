"""The load tool: one program in C, with a driver for each protocol."""
