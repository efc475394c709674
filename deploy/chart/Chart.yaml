apiVersion: v2
name: ovnloom
description: The network of a Kubernetes cluster, built on OVN, made of plugins
type: application
version: 0.4.0
appVersion: 0.4.0
kubeVersion: ">=1.30.0-0"
