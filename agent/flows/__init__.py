"""The agent's own OpenFlow flows, and what it does when OVN's flows change."""
