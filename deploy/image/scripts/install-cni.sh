#!/bin/bash
# Puts the CNI plugins on the node (cni/install.py). The configuration is written by the agent, once it can serve.
exec python3 -m ovnloom.cni.install "$@"
