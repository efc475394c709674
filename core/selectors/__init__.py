"""Keeps the address sets and port groups of label selectors current."""
