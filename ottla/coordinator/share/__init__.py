"""Share groups (KIP-932): their members, and the delivery state that leaders store."""
