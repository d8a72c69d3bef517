"""The routes for topics with a key index, where each key is a resource with an ETag."""
