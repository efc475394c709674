"""These tests start a cluster of their own, so only a file that is named runs: ./loom test node tests/upgrade/test_from_release.py"""

collect_ignore_glob = ["test_*.py"]
