"""Egress rules by DNS name, enforced with the responses that Pods receive (ADR 20)."""
