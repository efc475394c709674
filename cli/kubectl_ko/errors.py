"""Why a command cannot be done, as a message for the user."""

from __future__ import annotations

import re


class CommandError(Exception):
    """It cannot be done, or something is wrong. Exit code 1."""


class UsageError(CommandError):
    """The words on the command line make no sense; the verb's usage is printed with it. Exit code 2."""


# What kubectl says when the API server does not reach the kubelet of a pod's node.
SILENT_NODE = re.compile(r'(?:error dialing backend|"https://[^"]+/(?:exec|containerLogs)/[^"]*"): (?P<why>.*)')


def explain_kubectl(stderr: str) -> str:
    """What kubectl complained about, and what to do."""
    lines = [line.strip() for line in stderr.splitlines() if line.strip() and not line.startswith("command terminated with exit code")]
    if len(lines) > 1 and lines[-1].endswith("server returned an error"):
        del lines[-1]  # of ovs-appctl, after what the server said
    text = re.sub(r"^(error|Error from server \(\w+\)|Error in configuration): ", "", (lines or ["kubectl failed without a message"])[-1])
    if denied := re.search(r'User "([^"]*)" cannot (\S+) resource "([^"]*)"(?:.* in the namespace "([^"]*)")?', stderr):
        user, verb, resource, namespace = denied.groups()
        where = f" in the namespace {namespace}" if namespace else ""
        return f"{user} may not {verb} {resource}{where}: ask an administrator of the cluster for that right, or choose another --context"
    if silent := SILENT_NODE.search(text):
        return f"its node does not answer the API server: {silent['why']}"
    if "context" in text and ("does not exist" in text or "not found" in text):
        return f"{text}; `kubectl config get-contexts` lists those that there are"
    if re.search(r"was refused|Unable to connect|no configuration has been provided|no such host|i/o timeout|connection refused", text):
        return f"the API server does not answer: {text}; is it the right cluster? `kubectl config current-context` tells"
    if "Unauthorized" in stderr or "must be logged in" in stderr:
        return f"the API server does not know you: {text}; log in again, or choose another --context"
    return text
