"""Kinds, watches, caches, and writes to the API server."""
