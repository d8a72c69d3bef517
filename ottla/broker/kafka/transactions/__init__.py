"""The requests of transactional producers, and of operators who inspect transactions."""
