"""Keeps the database files of ovn-central and ovn-ic-server: Raft membership, schemas and restore.

The start scripts and `kubectl ko nb restore` call it. It uses only the standard library, so that it starts at once.
"""
