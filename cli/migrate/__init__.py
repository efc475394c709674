"""``ovnloom migrate``: from a running Kube-OVN to ovnloom, and back. It runs where ``kubectl`` and ``helm`` do."""
