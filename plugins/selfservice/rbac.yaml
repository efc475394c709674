# What this plugin asks of the API server beside what follows from its kinds; deploy/generate.py makes ClusterRoles of it.
controller:
  - apiGroups: [kubeovn.io]
    resources: [vpcs, subnets, ovn-eips, ovn-fips, ovn-snat-rules]
    verbs: [create, patch, delete]  # what a tenant's objects consist of
