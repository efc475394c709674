controller:
  - {apiGroups: [kubeovn.io], resources: [vpcs], verbs: [delete]}  # those whose router has gone
