# For a bed with machines and containers. The chart has one datapath for all nodes, the kernel's. Containers share the host's kernel, which may
# have no Open vSwitch, so their ovs-ovn is switched to the userspace datapath. $$nodes is filled in.
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicy
metadata: {name: userspace-datapath}
spec:
  reinvocationPolicy: Never
  matchConstraints:
    objectSelector:
      matchLabels: {app: ovs}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
  matchConditions:
    - name: on-a-container
      expression: >-
        object.spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms[0].matchFields[0].values[0] in $nodes
  mutations:
    - patchType: ApplyConfiguration
      applyConfiguration:
        expression: >-
          Object{spec: Object.spec{containers: [Object.spec.containers{
            name: "openvswitch",
            env: [Object.spec.containers.env{name: "DATAPATH_TYPE", value: "netdev"}],
            securityContext: Object.spec.containers.securityContext{privileged: true, allowPrivilegeEscalation: true}
          }]}}
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata: {name: userspace-datapath}
spec: {policyName: userspace-datapath}
