# Written by deploy/generate.py from the kinds of plugins: change them there.
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: bgp-confs.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: BgpConf
    listKind: BgpConfList
    plural: bgp-confs
    singular: bgp-conf
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              localASN:
                description: The AS of the replicas.
                type: integer
              peerASN:
                description: The AS of the neighbours.
                type: integer
              neighbours:
                description: Addresses of routers.
                type: array
                items:
                  type: string
              routerId:
                description: The replica's external IPv4 address when empty.
                type: string
              password:
                description: For TCP MD5. Whoever may read the gateway's Pods can read it.
                type: string
              holdTime:
                description: 90s when empty.
                type: string
              keepaliveTime:
                description: A third of holdTime when empty.
                type: string
              connectTime:
                description: Between attempts to connect; 10s when empty.
                type: string
              ebgpMultiHop:
                description: Neighbours may be behind other routers.
                type: boolean
              gracefulRestart:
                description: Neighbours keep the routes of a replica that is silent.
                type: boolean
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: bgp-routes.ovnloom.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: ovnloom.io
  scope: Cluster
  names:
    kind: BgpRoute
    listKind: BgpRouteList
    plural: bgp-routes
    singular: bgp-route
  versions:
  - name: v1
    served: true
    storage: true
    additionalPrinterColumns:
    - name: Prefixes
      type: string
      jsonPath: .spec.prefixes
    - name: NextHops
      type: string
      jsonPath: .spec.nextHops
    - name: Vpc
      type: string
      jsonPath: .spec.vpc
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              prefixes:
                description: CIDR blocks, separated by commas.
                type: string
              nextHops:
                description: The addresses of the Vpc's external port, one of each family.
                type: string
              vpc:
                description: The Vpc that the routes lead to.
                type: string
              subnet:
                description: The external Subnet of the next hops.
                type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: bgp-speakers.ovnloom.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: ovnloom.io
  scope: Cluster
  names:
    kind: BgpSpeaker
    listKind: BgpSpeakerList
    plural: bgp-speakers
    singular: bgp-speaker
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          status:
            type: object
            properties:
              learnedRoutes:
                description: Each as PREFIX via NEXT-HOP.
                type: array
                items:
                  type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: dnsnameresolvers.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: DNSNameResolver
    listKind: DNSNameResolverList
    plural: dnsnameresolvers
    singular: dnsnameresolver
    shortNames:
    - dnr
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              name:
                description: The domain's name with a dot at its end, maybe a wildcard.
                type: string
                maxLength: 254
                pattern: ^(\*\.)?([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?\.){2,}$
                x-kubernetes-validations:
                - rule: self == oldSelf
                  message: the name cannot be changed
            required:
            - name
          status:
            type: object
            properties:
              resolvedNames:
                description: The names that were resolved, with their addresses.
                type: array
                items:
                  type: object
                  properties:
                    dnsName:
                      description: A name that matches spec.name.
                      type: string
                      maxLength: 254
                      pattern: ^(\*\.)?([a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?\.){2,}$
                    conditions:
                      type: array
                      items:
                        type: object
                        properties:
                          type:
                            type: string
                          status:
                            type: string
                          observedGeneration:
                            type: integer
                          lastTransitionTime:
                            type: string
                            format: date-time
                          reason:
                            type: string
                          message:
                            type: string
                        required:
                        - type
                        - status
                      x-kubernetes-list-type: map
                      x-kubernetes-list-map-keys:
                      - type
                    resolutionFailures:
                      description: How many lookups have failed. Unless it is 0, policies ignore the addresses.
                      type: integer
                    resolvedAddresses:
                      description: The addresses in the answers.
                      type: array
                      items:
                        type: object
                        properties:
                          ip:
                            description: An IPv4 or IPv6 address.
                            type: string
                          lastLookupTime:
                            description: When it was last seen in an answer.
                            type: string
                            format: date-time
                          ttlSeconds:
                            description: How long it is valid from then on.
                            type: integer
                        required:
                        - ip
                        - lastLookupTime
                        - ttlSeconds
                      x-kubernetes-list-type: map
                      x-kubernetes-list-map-keys:
                      - ip
                  required:
                  - dnsName
                  - resolvedAddresses
                x-kubernetes-list-type: map
                x-kubernetes-list-map-keys:
                - dnsName
        required:
        - spec
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: evpn-confs.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: EvpnConf
    listKind: EvpnConfList
    plural: evpn-confs
    singular: evpn-conf
  versions:
  - name: v1
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              vni:
                description: The layer 3 VNI.
                type: integer
              routeTargets:
                description: Imported and exported.
                type: array
                items:
                  type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: fqdn-rule-sets.ovnloom.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: ovnloom.io
  scope: Cluster
  names:
    kind: FqdnRuleSet
    listKind: FqdnRuleSetList
    plural: fqdn-rule-sets
    singular: fqdn-rule-set
  versions:
  - name: v1
    served: true
    storage: true
    additionalPrinterColumns:
    - name: Policy
      type: string
      jsonPath: .spec.policy
    - name: Audit
      type: boolean
      jsonPath: .spec.audit
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              policy:
                description: The kind and name of the policy that has these rules.
                type: string
              namespace:
                description: The Namespace of the Pods; empty if namespaceSelector chooses them.
                type: string
              namespaceSelector:
                description: The Namespaces of the Pods.
                type: object
                properties:
                  matchExpressions:
                    type: array
                    items:
                      type: object
                      properties:
                        key:
                          type: string
                        operator:
                          type: string
                        values:
                          type: array
                          items:
                            type: string
                      required:
                      - key
                      - operator
                  matchLabels:
                    type: object
                    additionalProperties:
                      type: string
                x-kubernetes-map-type: atomic
              podSelector:
                description: The Pods that the rules apply to.
                type: object
                properties:
                  matchExpressions:
                    type: array
                    items:
                      type: object
                      properties:
                        key:
                          type: string
                        operator:
                          type: string
                        values:
                          type: array
                          items:
                            type: string
                      required:
                      - key
                      - operator
                  matchLabels:
                    type: object
                    additionalProperties:
                      type: string
                x-kubernetes-map-type: atomic
              networks:
                description: The networks in which the rules apply; none for all.
                type: array
                items:
                  type: string
              audit:
                description: Whether the policy is in audit mode.
                type: boolean
              rules:
                description: One for each domain of each egress rule.
                type: array
                items:
                  type: object
                  properties:
                    domain:
                      description: A DNS name in lower case without the final dot, or a wildcard.
                      type: string
                    id:
                      description: The number by which the rule's ACL recognizes its packets.
                      type: integer
                    tier:
                      description: The tier of that ACL.
                      type: integer
                    priority:
                      description: The priority of that ACL.
                      type: integer
                    ports:
                      description: The rule's ports; none for all traffic.
                      type: array
                      items:
                        type: object
                        properties:
                          protocol:
                            description: TCP, UDP or SCTP.
                            type: string
                          first:
                            description: The first destination port; 0 for all.
                            type: integer
                          last:
                            description: The last destination port; 0 for all.
                            type: integer
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ippools.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: IPPool
    listKind: IPPoolList
    plural: ippools
    singular: ippool
    shortNames:
    - ippool
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Subnet
      type: string
      jsonPath: .spec.subnet
    - name: enableAddressSet
      type: boolean
      jsonPath: .spec.enableAddressSet
    - name: IPs
      type: string
      jsonPath: .spec.ips
    - name: V4Used
      type: number
      jsonPath: .status.v4UsingIPs
    - name: V4Available
      type: number
      jsonPath: .status.v4AvailableIPs
    - name: V6Used
      type: number
      jsonPath: .status.v6UsingIPs
    - name: V6Available
      type: string
      jsonPath: .status.v6Available
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              subnet:
                description: The Subnet whose addresses these are.
                type: string
                x-kubernetes-validations:
                - rule: self == oldSelf
                  message: an IPPool stays in its Subnet; make another one
              ips:
                description: Addresses, ranges a..b and CIDR blocks.
                type: array
                items:
                  type: string
              ipCount:
                description: Number of addresses per IP version of the Subnet, instead of ips. status.ips lists them.
                type: integer
                x-kubernetes-validations:
                - rule: 1 <= self && self <= 32
                  message: is out of range; choose 1 to 32
              namespaces:
                description: The pods of these Namespaces get addresses of this pool only.
                type: array
                items:
                  type: string
              enableAddressSet:
                description: Whether OVN has an address set of the pool's name, for matches of your own.
                type: boolean
                default: false
            required:
            - subnet
            x-kubernetes-validations:
            - rule: has(self.ips) != has(self.ipCount)
              message: give either ips or ipCount
          status:
            type: object
            properties:
              ips:
                description: The addresses that were chosen for spec.ipCount.
                type: array
                items:
                  type: string
              v4AvailableIPs:
                description: How many IPv4 addresses are free.
                type: number
              v4AvailableIPRange:
                description: The free IPv4 addresses, as ranges.
                type: string
              v4UsingIPs:
                description: How many IPv4 addresses are in use.
                type: number
              v4UsingIPRange:
                description: The IPv4 addresses in use, as ranges.
                type: string
              v6AvailableIPs:
                description: How many IPv6 addresses are free.
                type: number
              v6Available:
                description: The same as text. As a number kubectl would show 1.8446744073709552e+19 for a /64.
                type: string
              v6AvailableIPRange:
                description: The free IPv6 addresses, as ranges.
                type: string
              v6UsingIPs:
                description: How many IPv6 addresses are in use.
                type: number
              v6UsingIPRange:
                description: The IPv6 addresses in use, as ranges.
                type: string
              conditions:
                type: array
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ips.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: IP
    listKind: IPList
    plural: ips
    singular: ip
    shortNames:
    - ip
  versions:
  - name: v1
    served: true
    storage: true
    additionalPrinterColumns:
    - name: V4IP
      type: string
      jsonPath: .spec.v4IpAddress
    - name: V6IP
      type: string
      jsonPath: .spec.v6IpAddress
    - name: Mac
      type: string
      jsonPath: .spec.macAddress
    - name: Node
      type: string
      jsonPath: .spec.nodeName
    - name: Subnet
      type: string
      jsonPath: .spec.subnet
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              podName:
                description: The Pod, virtual machine or node that holds the addresses.
                type: string
              namespace:
                description: The Namespace of the holder.
                type: string
              subnet:
                description: The Subnet the addresses belong to.
                type: string
              nodeName:
                description: The node of the holder.
                type: string
              ipAddress:
                description: '"v4,v6" for both families.'
                type: string
              v4IpAddress:
                description: 'The IPv4 address. In a reservation: a free one when empty.'
                type: string
              v6IpAddress:
                description: 'The IPv6 address. In a reservation: a free one when empty.'
                type: string
              macAddress:
                description: The MAC address.
                type: string
              podType:
                description: Empty, StatefulSet or VirtualMachine.
                type: string
              attachIps:
                description: Not used.
                type: array
                items:
                  type: string
              attachMacs:
                description: Not used.
                type: array
                items:
                  type: string
              attachSubnets:
                description: Not used.
                type: array
                items:
                  type: string
              containerID:
                description: Not used.
                type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: iptables-dnat-rules.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: IptablesDnatRule
    listKind: IptablesDnatRuleList
    plural: iptables-dnat-rules
    singular: iptables-dnat-rule
    shortNames:
    - dnat
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Eip
      type: string
      jsonPath: .spec.eip
    - name: Protocol
      type: string
      jsonPath: .spec.protocol
    - name: V4ip
      type: string
      jsonPath: .status.v4ip
    - name: V6ip
      type: string
      jsonPath: .status.v6ip
    - name: InternalIp
      type: string
      jsonPath: .spec.internalIp
    - name: ExternalPort
      type: string
      jsonPath: .spec.externalPort
    - name: InternalPort
      type: string
      jsonPath: .spec.internalPort
    - name: Type
      type: string
      jsonPath: .spec.type
    - name: NatGwDp
      type: string
      jsonPath: .status.natGwDp
    - name: Ready
      type: boolean
      jsonPath: .status.ready
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              eip:
                description: The IptablesEIP.
                type: string
              internalIp:
                description: The address in the Vpc; "v4,v6" for both families.
                type: string
              protocol:
                description: tcp or udp.
                type: string
              externalPort:
                description: The port of the EIP.
                type: string
              internalPort:
                description: The port of internalIp.
                type: string
              type:
                description: Rules of the type share may have the same port, and get equal shares of it.
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - rule: self == '' || self == 'exclusive' || self == 'share'
                  messageExpression: '"''" + self + "'' is unknown; choose exclusive or share, or leave it out"'
                default: exclusive
          status:
            type: object
            properties:
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              ready:
                description: Its gateway has applied it as spec says.
                type: boolean
              eip:
                description: The IptablesEIP of the rule that is in effect.
                type: string
              natGwDp:
                description: The gateway that has the rule; empty if none is in effect.
                type: string
              v4ip:
                description: The external IPv4 address.
                type: string
              v6ip:
                description: The external IPv6 address.
                type: string
              redo:
                description: Not used.
                type: string
              internalIp:
                description: The value of spec.internalIp that is in effect.
                type: string
              protocol:
                description: The value of spec.protocol that is in effect.
                type: string
              externalPort:
                description: The value of spec.externalPort that is in effect.
                type: string
              internalPort:
                description: The value of spec.internalPort that is in effect.
                type: string
              type:
                description: exclusive or share.
                type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: iptables-eips.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: IptablesEIP
    listKind: IptablesEIPList
    plural: iptables-eips
    singular: iptables-eip
    shortNames:
    - eip
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Namespace
      type: string
      jsonPath: .spec.namespace
    - name: ExternalSubnet
      type: string
      jsonPath: .spec.externalSubnet
    - name: IP
      type: string
      jsonPath: .status.ip
    - name: Mac
      type: string
      jsonPath: .spec.macAddress
    - name: Nat
      type: string
      jsonPath: .status.nat
    - name: NatGwDp
      type: string
      jsonPath: .spec.natGwDp
    - name: Ready
      type: boolean
      jsonPath: .status.ready
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              natGwDp:
                description: The VpcNatGateway that has the address.
                type: string
              externalSubnet:
                description: That of the gateway when empty.
                type: string
              v4ip:
                description: A free one when empty.
                type: string
              v6ip:
                description: A free one when empty.
                type: string
              qosPolicy:
                description: A QoSPolicy with the bindingType EIP.
                type: string
              macAddress:
                description: 'Has no effect: an EIP has the MAC address of the gateway''s Pod.'
                type: string
              namespace:
                description: Filled in from the gateway, if that names one.
                type: string
          status:
            type: object
            properties:
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              ready:
                description: Its gateway has applied it as spec says.
                type: boolean
              ip:
                description: Its IPv4 address, or its only one.
                type: string
              v6ip:
                description: Its IPv6 address.
                type: string
              nat:
                description: 'What it is used for: dnat, fip and snat, with commas between.'
                type: string
              natGwDp:
                description: The gateway that has it.
                type: string
              qosPolicy:
                description: The QoSPolicy that is in effect.
                type: string
              redo:
                description: Not used.
                type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: iptables-fip-rules.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: IptablesFIPRule
    listKind: IptablesFIPRuleList
    plural: iptables-fip-rules
    singular: iptables-fip-rule
    shortNames:
    - fip
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Eip
      type: string
      jsonPath: .spec.eip
    - name: V4ip
      type: string
      jsonPath: .status.v4ip
    - name: InternalIp
      type: string
      jsonPath: .spec.internalIp
    - name: V6ip
      type: string
      jsonPath: .status.v6ip
    - name: Ready
      type: boolean
      jsonPath: .status.ready
    - name: NatGwDp
      type: string
      jsonPath: .status.natGwDp
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              eip:
                description: The IptablesEIP.
                type: string
              internalIp:
                description: The address in the Vpc; "v4,v6" for both families.
                type: string
          status:
            type: object
            properties:
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              ready:
                description: Its gateway has applied it as spec says.
                type: boolean
              eip:
                description: The IptablesEIP of the rule that is in effect.
                type: string
              natGwDp:
                description: The gateway that has the rule; empty if none is in effect.
                type: string
              v4ip:
                description: The external IPv4 address.
                type: string
              v6ip:
                description: The external IPv6 address.
                type: string
              redo:
                description: Not used.
                type: string
              internalIp:
                description: The value of spec.internalIp that is in effect.
                type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: iptables-snat-rules.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: IptablesSnatRule
    listKind: IptablesSnatRuleList
    plural: iptables-snat-rules
    singular: iptables-snat-rule
    shortNames:
    - snat
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: EIP
      type: string
      jsonPath: .spec.eip
    - name: V4ip
      type: string
      jsonPath: .status.v4ip
    - name: V6ip
      type: string
      jsonPath: .status.v6ip
    - name: InternalCIDR
      type: string
      jsonPath: .spec.internalCIDR
    - name: NatGwDp
      type: string
      jsonPath: .status.natGwDp
    - name: Ready
      type: boolean
      jsonPath: .status.ready
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              eip:
                description: The IptablesEIP.
                type: string
              internalCIDR:
                description: The sources in the Vpc.
                type: string
          status:
            type: object
            properties:
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              ready:
                description: Its gateway has applied it as spec says.
                type: boolean
              eip:
                description: The IptablesEIP of the rule that is in effect.
                type: string
              natGwDp:
                description: The gateway that has the rule; empty if none is in effect.
                type: string
              v4ip:
                description: The external IPv4 address.
                type: string
              v6ip:
                description: The external IPv6 address.
                type: string
              redo:
                description: Not used.
                type: string
              internalCIDR:
                description: The value of spec.internalCIDR that is in effect.
                type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ovn-dnat-rules.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: OvnDnatRule
    listKind: OvnDnatRuleList
    plural: ovn-dnat-rules
    singular: ovn-dnat-rule
    shortNames:
    - odnat
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Vpc
      type: string
      jsonPath: .status.vpc
    - name: Eip
      type: string
      jsonPath: .spec.ovnEip
    - name: Protocol
      type: string
      jsonPath: .status.protocol
    - name: V4Eip
      type: string
      jsonPath: .status.v4Eip
    - name: V6Eip
      type: string
      jsonPath: .status.v6Eip
    - name: V4Ip
      type: string
      jsonPath: .status.v4Ip
    - name: V6Ip
      type: string
      jsonPath: .status.v6Ip
    - name: InternalPort
      type: string
      jsonPath: .status.internalPort
    - name: ExternalPort
      type: string
      jsonPath: .status.externalPort
    - name: IpName
      type: string
      jsonPath: .spec.ipName
    - name: Ready
      type: boolean
      jsonPath: .status.ready
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              ovnEip:
                description: The OvnEip with the external address.
                type: string
              ipType:
                description: 'What ipName names: an IP object when empty, or a Vip.'
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - rule: self == '' || self == 'ip' || self == 'vip'
                  messageExpression: '"''" + self + "'' is unknown; choose ip or vip, or leave it out"'
              ipName:
                description: The target. The IP object of a Pod is called POD.NAMESPACE.
                type: string
              protocol:
                description: tcp, udp or sctp; tcp when empty.
                type: string
              internalPort:
                description: The port of the target.
                type: string
              externalPort:
                description: The port of the external address.
                type: string
              vpc:
                description: The Vpc of the addresses below; without them it follows from ipName.
                type: string
              v4Ip:
                description: The target address, instead of ipName.
                type: string
              v6Ip:
                description: The target address, instead of ipName.
                type: string
          status:
            type: object
            properties:
              vpc:
                description: The Vpc in which the rule is in effect.
                type: string
              v4Eip:
                description: The external IPv4 address.
                type: string
              v6Eip:
                description: The external IPv6 address.
                type: string
              ready:
                description: The rule is in effect as spec says.
                type: boolean
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              v4Ip:
                description: The internal IPv4 address.
                type: string
              v6Ip:
                description: The internal IPv6 address.
                type: string
              ipName:
                description: The value of spec.ipName that is in effect.
                type: string
              protocol:
                description: The value of spec.protocol that is in effect.
                type: string
              internalPort:
                description: The value of spec.internalPort that is in effect.
                type: string
              externalPort:
                description: The value of spec.externalPort that is in effect.
                type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ovn-eips.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: OvnEip
    listKind: OvnEipList
    plural: ovn-eips
    singular: ovn-eip
    shortNames:
    - oeip
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: V4IP
      type: string
      jsonPath: .status.v4Ip
    - name: V6IP
      type: string
      jsonPath: .status.v6Ip
    - name: Mac
      type: string
      jsonPath: .status.macAddress
    - name: Type
      type: string
      jsonPath: .status.type
    - name: Nat
      type: string
      jsonPath: .status.nat
    - name: Ready
      type: boolean
      jsonPath: .status.ready
    - name: ExternalSubnet
      type: string
      jsonPath: .spec.externalSubnet
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              externalSubnet:
                description: The external Subnet of the address; external when empty.
                type: string
              type:
                description: 'nat: for the rules that name it; lrp: for a port of a router; lsp: for a port of the Subnet''s switch. nat when
                  empty.'
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - rule: self == '' || self == 'nat' || self == 'lrp' || self == 'lsp'
                  messageExpression: '"''" + self + "'' is unknown; choose nat, lrp or lsp, or leave it out"'
              v4Ip:
                description: A free one when empty.
                type: string
              v6Ip:
                description: A free one when empty.
                type: string
              macAddress:
                description: Its MAC address; generated when empty.
                type: string
            x-kubernetes-validations:
            - rule: '(has(self.type) && self.type != '''' ? self.type : ''nat'') == (has(oldSelf.type) && oldSelf.type != '''' ? oldSelf.type
                : ''nat'')'
              message: type cannot change; make another OvnEip
          status:
            type: object
            properties:
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              v4Ip:
                description: Its IPv4 address.
                type: string
              v6Ip:
                description: Its IPv6 address.
                type: string
              macAddress:
                description: Its MAC address.
                type: string
              type:
                description: nat, lrp or lsp.
                type: string
              nat:
                description: 'What it is used for: dnat, fip, lb and snat, with commas between.'
                type: string
              vpc:
                description: The Vpc whose rules use it.
                type: string
              ready:
                description: It has its address and can be used.
                type: boolean
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ovn-fips.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: OvnFip
    listKind: OvnFipList
    plural: ovn-fips
    singular: ovn-fip
    shortNames:
    - ofip
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Vpc
      type: string
      jsonPath: .status.vpc
    - name: Type
      type: string
      jsonPath: .spec.type
    - name: V4Eip
      type: string
      jsonPath: .status.v4Eip
    - name: V6Eip
      type: string
      jsonPath: .status.v6Eip
    - name: V4Ip
      type: string
      jsonPath: .status.v4Ip
    - name: V6Ip
      type: string
      jsonPath: .status.v6Ip
    - name: Ready
      type: boolean
      jsonPath: .status.ready
    - name: IpType
      type: string
      jsonPath: .spec.ipType
    - name: IpName
      type: string
      jsonPath: .spec.ipName
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              ovnEip:
                description: The OvnEip with the external address.
                type: string
              ipType:
                description: 'What ipName names: an IP object when empty, or a Vip.'
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - rule: self == '' || self == 'ip' || self == 'vip'
                  messageExpression: '"''" + self + "'' is unknown; choose ip or vip, or leave it out"'
              ipName:
                description: The target. The IP object of a Pod is called POD.NAMESPACE.
                type: string
              type:
                description: 'distributed: traffic passes the Pod''s own node; centralized: the gateway node of the Vpc.'
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - rule: self == '' || self == 'centralized' || self == 'distributed'
                  messageExpression: '"''" + self + "'' is unknown; choose centralized or distributed, or leave it out"'
              vpc:
                description: The Vpc of the addresses below; without them it follows from ipName.
                type: string
              v4Ip:
                description: The target address, instead of ipName.
                type: string
              v6Ip:
                description: The target address, instead of ipName.
                type: string
          status:
            type: object
            properties:
              vpc:
                description: The Vpc in which the rule is in effect.
                type: string
              v4Eip:
                description: The external IPv4 address.
                type: string
              v6Eip:
                description: The external IPv6 address.
                type: string
              ready:
                description: The rule is in effect as spec says.
                type: boolean
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              v4Ip:
                description: The internal IPv4 address.
                type: string
              v6Ip:
                description: The internal IPv6 address.
                type: string
              macAddress:
                description: The MAC address of the OvnEip, if the rule is distributed.
                type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: ovn-snat-rules.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: OvnSnatRule
    listKind: OvnSnatRuleList
    plural: ovn-snat-rules
    singular: ovn-snat-rule
    shortNames:
    - osnat
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Vpc
      type: string
      jsonPath: .status.vpc
    - name: V4Eip
      type: string
      jsonPath: .status.v4Eip
    - name: V6Eip
      type: string
      jsonPath: .status.v6Eip
    - name: V4IpCidr
      type: string
      jsonPath: .status.v4IpCidr
    - name: V6IpCidr
      type: string
      jsonPath: .status.v6IpCidr
    - name: Ready
      type: boolean
      jsonPath: .status.ready
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              ovnEip:
                description: The OvnEip with the source address that external hosts see.
                type: string
              vpcSubnet:
                description: The Subnet whose traffic is translated.
                type: string
              ipName:
                description: 'The IP object of the Pod whose traffic is translated: POD.NAMESPACE.'
                type: string
              vpc:
                description: The Vpc of the addresses below; without them it follows from ipName.
                type: string
              v4IpCidr:
                description: The source block or address, instead of vpcSubnet and ipName.
                type: string
              v6IpCidr:
                description: The source block or address, instead of vpcSubnet and ipName.
                type: string
          status:
            type: object
            properties:
              vpc:
                description: The Vpc in which the rule is in effect.
                type: string
              v4Eip:
                description: The external IPv4 address.
                type: string
              v6Eip:
                description: The external IPv6 address.
                type: string
              ready:
                description: The rule is in effect as spec says.
                type: boolean
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              v4IpCidr:
                description: The IPv4 source that is translated.
                type: string
              v6IpCidr:
                description: The IPv6 source that is translated.
                type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: pod-configs.ovnloom.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: ovnloom.io
  scope: Cluster
  names:
    kind: PodConfig
    listKind: PodConfigList
    plural: pod-configs
    singular: pod-config
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Plugin
      type: string
      jsonPath: .spec.plugin
    - name: Node
      type: string
      jsonPath: .spec.nodeName
    - name: Error
      type: string
      jsonPath: .status.error
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              namespace:
                description: The Namespace of the pod.
                type: string
              podName:
                description: The name of the pod.
                type: string
              podUid:
                description: The uid of the pod. Another pod of that name gets nothing.
                type: string
              nodeName:
                description: The node whose agent applies it.
                type: string
              plugin:
                description: The plugin that wrote this, and reads it on the node.
                type: string
              forwards:
                description: The pod's ports have no port security.
                type: boolean
              interfaces:
                description: Secondary interfaces of the pod.
                type: array
                items:
                  type: object
                  properties:
                    name:
                      description: Its name in the pod.
                      type: string
                    subnet:
                      description: The Subnet that it is in.
                      type: string
                    provider:
                      description: The provider in the names of its annotations and its port.
                      type: string
                    nic:
                      description: The device of the node, for a macvlan.
                      type: string
                    addresses:
                      description: Fixed addresses; free ones when empty.
                      type: array
                      items:
                        type: string
                    addressed:
                      description: 'false: a macvlan without addresses.'
                      type: boolean
              entries:
                description: What the plugin tells the node, as JSON by name.
                type: object
                additionalProperties:
                  type: string
          status:
            type: object
            properties:
              podUid:
                description: The pod that the node reports on.
                type: string
              applied:
                description: A digest of each entry that is in effect in the pod.
                type: object
                additionalProperties:
                  type: string
              error:
                description: Why the pod is not as the entries say.
                type: string
              refused:
                description: Why an entry is not in effect, while the others are.
                type: object
                additionalProperties:
                  type: string
              noCarrier:
                description: Secondary interfaces of the pod whose link is dead.
                type: array
                items:
                  type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: provider-networks.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: ProviderNetwork
    listKind: ProviderNetworkList
    plural: provider-networks
    singular: provider-network
    shortNames:
    - pn
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: DefaultInterface
      type: string
      jsonPath: .spec.defaultInterface
    - name: Ready
      type: boolean
      jsonPath: .status.ready
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              defaultInterface:
                description: The NIC that leads to the network, on each node that customInterfaces does not name.
                type: string
                maxLength: 15
                pattern: ^[^/\s]+$
              customInterfaces:
                description: Nodes with another NIC.
                type: array
                items:
                  type: object
                  properties:
                    interface:
                      description: The NIC that leads to the network.
                      type: string
                      maxLength: 15
                      pattern: ^[^/\s]+$
                    nodes:
                      description: The nodes that use this NIC.
                      type: array
                      items:
                        type: string
              nodeSelector:
                description: The nodes that are in the network; all but excludeNodes when empty.
                type: object
                properties:
                  matchExpressions:
                    type: array
                    items:
                      type: object
                      properties:
                        key:
                          type: string
                        operator:
                          type: string
                        values:
                          type: array
                          items:
                            type: string
                      required:
                      - key
                      - operator
                  matchLabels:
                    type: object
                    additionalProperties:
                      type: string
                x-kubernetes-map-type: atomic
              excludeNodes:
                description: Nodes that are not in the network. Ignored if nodeSelector is set.
                type: array
                items:
                  type: string
              exchangeLinkName:
                description: The bridge gets the NIC's name, and the NIC gets the bridge's.
                type: boolean
              vlanInterfaces:
                description: VLAN interfaces of the node whose addresses move onto the bridge.
                type: array
                items:
                  type: string
              preserveVlanInterfaces:
                description: The same for all VLAN interfaces of the NIC.
                type: boolean
              autoCreateVlanSubinterfaces:
                description: If the NIC is a VLAN interface like eth0.10, create it where missing.
                type: boolean
            required:
            - defaultInterface
          status:
            type: object
            properties:
              ready:
                description: It has nodes, and all of them are connected.
                type: boolean
              readyNodes:
                description: The nodes that are connected.
                type: array
                items:
                  type: string
              notReadyNodes:
                description: The nodes that should be connected, and are not.
                type: array
                items:
                  type: string
              vlans:
                description: Its Vlans, without those that conflict.
                type: array
                items:
                  type: string
              conditions:
                type: array
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: publicaddresses.ovnloom.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: ovnloom.io
  scope: Namespaced
  names:
    kind: PublicAddress
    listKind: PublicAddressList
    plural: publicaddresses
    singular: publicaddress
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Addresses
      type: string
      jsonPath: .status.addresses
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              pod:
                description: The name of the Pod that gets the address.
                type: string
                maxLength: 253
                pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
              virtualMachine:
                description: The name of a VirtualMachine, in place of pod.
                type: string
                maxLength: 253
                pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
              network:
                description: The TenantNetwork of the target; by default that of the Namespace.
                type: string
                maxLength: 253
          status:
            type: object
            properties:
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              addresses:
                description: The public addresses, one of each family, separated by a comma.
                type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: qos-policies.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: QoSPolicy
    listKind: QoSPolicyList
    plural: qos-policies
    singular: qos-policy
    shortNames:
    - qos
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Shared
      type: boolean
      jsonPath: .spec.shared
    - name: BindingType
      type: string
      jsonPath: .spec.bindingType
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              bindingType:
                description: What may name it.
                type: string
              shared:
                description: Several may name it. Each gets the rates for itself.
                type: boolean
              bandwidthLimitRules:
                description: The rate limits.
                type: array
                items:
                  type: object
                  properties:
                    name:
                      description: The name of the rule.
                      type: string
                    direction:
                      description: As the interface sees it.
                      type: string
                    rateMax:
                      description: Mbit/s, such as 10 or 0.5.
                      type: string
                    burstMax:
                      description: Megabytes that may pass at once.
                      type: string
                    priority:
                      description: Of the rules that match a packet, that with the lowest number counts.
                      type: integer
                    interface:
                      description: net1 when empty.
                      type: string
                    matchType:
                      description: ip, or empty for all traffic.
                      type: string
                    matchValue:
                      description: '"src CIDR" or "dst CIDR".'
                      type: string
                  required:
                  - name
          status:
            type: object
            properties:
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              bindingType:
                description: The value of spec.bindingType that is in effect.
                type: string
              shared:
                description: The value of spec.shared that is in effect.
                type: boolean
              bandwidthLimitRules:
                description: The rules that are in effect.
                type: array
                items:
                  type: object
                  properties:
                    name:
                      description: The name of the rule.
                      type: string
                    direction:
                      description: As the interface sees it.
                      type: string
                    rateMax:
                      description: Mbit/s, such as 10 or 0.5.
                      type: string
                    burstMax:
                      description: Megabytes that may pass at once.
                      type: string
                    priority:
                      description: Of the rules that match a packet, that with the lowest number counts.
                      type: integer
                    interface:
                      description: net1 when empty.
                      type: string
                    matchType:
                      description: ip, or empty for all traffic.
                      type: string
                    matchValue:
                      description: '"src CIDR" or "dst CIDR".'
                      type: string
                  required:
                  - name
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: router-lb-rules.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: RouterLBRule
    listKind: RouterLBRuleList
    plural: router-lb-rules
    singular: router-lb-rule
    shortNames:
    - rlr
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: ovnEip
      type: string
      jsonPath: .spec.ovnEip
    - name: vpc
      type: string
      jsonPath: .spec.vpc
    - name: port(s)
      type: string
      jsonPath: .status.ports
    - name: service
      type: string
      jsonPath: .status.service
    - name: age
      type: date
      jsonPath: .metadata.creationTimestamp
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              vpc:
                description: The Vpc of the backends.
                type: string
              ovnEip:
                description: The OvnEip with the external address. Without one the rule is switched off.
                type: string
              namespace:
                description: Where the selected Pods are. Empty means default.
                type: string
              selector:
                description: Labels of the backend Pods, each as "key:value".
                type: array
                items:
                  type: string
              endpoints:
                description: Addresses of backends, instead of selected Pods.
                type: array
                items:
                  type: string
              sessionAffinity:
                description: None or ClientIP.
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - rule: self == '' || self == 'None' || self == 'ClientIP'
                  messageExpression: '"''" + self + "'' is unknown; choose None or ClientIP, or leave it out"'
              ports:
                description: The ports to balance.
                type: array
                items:
                  type: object
                  properties:
                    name:
                      description: The name of the port in the rule's Service.
                      type: string
                    protocol:
                      description: TCP, UDP or SCTP.
                      type: string
                    port:
                      description: The port that clients connect to.
                      type: integer
                    targetPort:
                      description: The port of the backends.
                      type: integer
          status:
            type: object
            properties:
              ports:
                description: The balanced ports, such as 80/TCP,53/UDP.
                type: string
              service:
                description: The Service that the controller creates for the rule, as NAMESPACE/NAME.
                type: string
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: security-groups.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: SecurityGroup
    listKind: SecurityGroupList
    plural: security-groups
    singular: security-group
    shortNames:
    - sg
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              tier:
                description: 0, or 1 for what holds where no policy of tier 0 says anything.
                type: integer
                x-kubernetes-validations:
                - rule: self == 0 || self == 1
                  message: is unknown; choose 0 or 1
              allowSameGroupTraffic:
                description: Whether Pods of this group may talk to each other.
                type: boolean
              ingressRules:
                description: Rules for traffic to the group's Pods.
                type: array
                items:
                  type: object
                  properties:
                    ipVersion:
                      description: ipv4 or ipv6.
                      type: string
                      maxLength: 63
                      x-kubernetes-validations:
                      - rule: self == 'ipv4' || self == 'ipv6'
                        messageExpression: '"''" + self + "'' is unknown; choose ipv4 or ipv6"'
                    protocol:
                      description: all, icmp, tcp or udp.
                      type: string
                      maxLength: 63
                      x-kubernetes-validations:
                      - rule: self == 'all' || self == 'icmp' || self == 'tcp' || self == 'udp'
                        messageExpression: '"''" + self + "'' is unknown; choose all, icmp, tcp or udp"'
                    priority:
                      description: 1 to 16384. The rule with the lowest number wins.
                      type: integer
                      x-kubernetes-validations:
                      - rule: 1 <= self && self <= 16384
                        message: is out of range; choose 1 to 16384
                    remoteType:
                      description: address or securityGroup.
                      type: string
                      maxLength: 63
                      x-kubernetes-validations:
                      - rule: self == 'address' || self == 'securityGroup'
                        messageExpression: '"''" + self + "'' is unknown; choose address or securityGroup"'
                    remoteAddress:
                      description: An address or CIDR block.
                      type: string
                    remoteSecurityGroup:
                      description: The SecurityGroup of the peers, with remoteType securityGroup.
                      type: string
                    localAddress:
                      description: An address or CIDR block of the pod's side; empty means each.
                      type: string
                    portRangeMin:
                      description: The first destination port. Required for tcp and udp.
                      type: integer
                    portRangeMax:
                      description: The last destination port. Required for tcp and udp.
                      type: integer
                    sourcePortRangeMin:
                      description: The first source port, for tcp and udp; all ports when empty.
                      type: integer
                    sourcePortRangeMax:
                      description: The last source port.
                      type: integer
                    policy:
                      description: allow, drop (or deny, which is the same) or (in tier 0) pass.
                      type: string
                      maxLength: 63
                      x-kubernetes-validations:
                      - rule: self == 'allow' || self == 'drop' || self == 'deny' || self == 'pass'
                        messageExpression: '"''" + self + "'' is unknown; choose allow, drop, deny or pass"'
              egressRules:
                description: Rules for traffic from the group's Pods.
                type: array
                items:
                  type: object
                  properties:
                    ipVersion:
                      description: ipv4 or ipv6.
                      type: string
                      maxLength: 63
                      x-kubernetes-validations:
                      - rule: self == 'ipv4' || self == 'ipv6'
                        messageExpression: '"''" + self + "'' is unknown; choose ipv4 or ipv6"'
                    protocol:
                      description: all, icmp, tcp or udp.
                      type: string
                      maxLength: 63
                      x-kubernetes-validations:
                      - rule: self == 'all' || self == 'icmp' || self == 'tcp' || self == 'udp'
                        messageExpression: '"''" + self + "'' is unknown; choose all, icmp, tcp or udp"'
                    priority:
                      description: 1 to 16384. The rule with the lowest number wins.
                      type: integer
                      x-kubernetes-validations:
                      - rule: 1 <= self && self <= 16384
                        message: is out of range; choose 1 to 16384
                    remoteType:
                      description: address or securityGroup.
                      type: string
                      maxLength: 63
                      x-kubernetes-validations:
                      - rule: self == 'address' || self == 'securityGroup'
                        messageExpression: '"''" + self + "'' is unknown; choose address or securityGroup"'
                    remoteAddress:
                      description: An address or CIDR block.
                      type: string
                    remoteSecurityGroup:
                      description: The SecurityGroup of the peers, with remoteType securityGroup.
                      type: string
                    localAddress:
                      description: An address or CIDR block of the pod's side; empty means each.
                      type: string
                    portRangeMin:
                      description: The first destination port. Required for tcp and udp.
                      type: integer
                    portRangeMax:
                      description: The last destination port. Required for tcp and udp.
                      type: integer
                    sourcePortRangeMin:
                      description: The first source port, for tcp and udp; all ports when empty.
                      type: integer
                    sourcePortRangeMax:
                      description: The last source port.
                      type: integer
                    policy:
                      description: allow, drop (or deny, which is the same) or (in tier 0) pass.
                      type: string
                      maxLength: 63
                      x-kubernetes-validations:
                      - rule: self == 'allow' || self == 'drop' || self == 'deny' || self == 'pass'
                        messageExpression: '"''" + self + "'' is unknown; choose allow, drop, deny or pass"'
          status:
            type: object
            properties:
              portGroup:
                description: The name of its port group in OVN.
                type: string
              allowSameGroupTraffic:
                description: The value of spec.allowSameGroupTraffic that is in effect.
                type: boolean
              ingressMd5:
                description: Changes when the rules do.
                type: string
              egressMd5:
                description: Changes when the egress rules do.
                type: string
              ingressLastSyncSuccess:
                description: The group has no errors or warnings.
                type: boolean
              egressLastSyncSuccess:
                description: The same as ingressLastSyncSuccess.
                type: boolean
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: subnets.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: Subnet
    listKind: SubnetList
    plural: subnets
    singular: subnet
    shortNames:
    - subnet
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Provider
      type: string
      jsonPath: .spec.provider
    - name: Vpc
      type: string
      jsonPath: .spec.vpc
    - name: Vlan
      type: string
      jsonPath: .spec.vlan
    - name: Protocol
      type: string
      jsonPath: .spec.protocol
    - name: CIDR
      type: string
      jsonPath: .spec.cidrBlock
    - name: Private
      type: boolean
      jsonPath: .spec.private
    - name: NAT
      type: boolean
      jsonPath: .spec.natOutgoing
    - name: Default
      type: boolean
      jsonPath: .spec.default
    - name: GatewayType
      type: string
      jsonPath: .spec.gatewayType
    - name: V4Used
      type: number
      jsonPath: .status.v4usingIPs
    - name: V4Available
      type: number
      jsonPath: .status.v4availableIPs
    - name: V6Used
      type: number
      jsonPath: .status.v6usingIPs
    - name: V6Available
      type: string
      jsonPath: .status.v6available
    - name: ExcludeIPs
      type: string
      jsonPath: .spec.excludeIps
    - name: U2OInterconnectionIP
      type: string
      jsonPath: .status.u2oInterconnectionIP
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      priority: 1
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              cidrBlock:
                description: The network, "v4,v6" for both families.
                type: string
              gateway:
                description: Address of the router's port, "v4,v6"; the first usable one when empty.
                type: string
              excludeIps:
                description: Addresses and ranges "a..b" that are never assigned.
                type: array
                items:
                  type: string
              protocol:
                description: IPv4, IPv6 or Dual; follows from cidrBlock.
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - rule: self == '' || self == 'IPv4' || self == 'IPv6' || self == 'Dual' || self == 'Mac'
                  messageExpression: '"''" + self + "'' is unknown; choose IPv4, IPv6, Dual or Mac, or leave it out"'
              provider:
                description: ovn, or <attachment>.<namespace>.ovn for secondary interfaces.
                type: string
              vpc:
                description: The Vpc it belongs to; ovn-cluster when empty.
                type: string
              vlan:
                description: The Vlan that puts it on a physical network; an overlay when empty.
                type: string
              namespaces:
                description: Namespaces whose Pods get their address here.
                type: array
                items:
                  type: string
              namespaceSelectors:
                description: Like namespaces, by their labels.
                type: array
                items:
                  type: object
                  properties:
                    matchExpressions:
                      type: array
                      items:
                        type: object
                        properties:
                          key:
                            type: string
                          operator:
                            type: string
                          values:
                            type: array
                            items:
                              type: string
                        required:
                        - key
                        - operator
                    matchLabels:
                      type: object
                      additionalProperties:
                        type: string
                  x-kubernetes-map-type: atomic
              default:
                description: Pods of namespaces that are bound to no Subnet get their address here.
                type: boolean
              private:
                description: Only allowSubnets and the nodes may reach it.
                type: boolean
              natOutgoing:
                description: Traffic that leaves the cluster gets the node's address.
                type: boolean
              gatewayType:
                description: 'distributed: traffic leaves by the Pod''s own node; centralized: by gatewayNode.'
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - rule: self == '' || self == 'distributed' || self == 'centralized'
                  messageExpression: '"''" + self + "'' is unknown; choose distributed or centralized, or leave it out"'
              gatewayNode:
                description: The gateway nodes if gatewayType is centralized, separated by commas. NODE:ADDRESS sets the source of NAT.
                type: string
              logicalGateway:
                description: 'On a VLAN: the gateway is the Vpc''s router, not one in the physical network.'
                type: boolean
              enableLb:
                description: 'false: kube-proxy, not OVN, balances Services for its Pods.'
                type: boolean
              mtu:
                description: Bytes; 0 leaves it to the agent.
                type: integer
              disableGatewayCheck:
                description: 'On a VLAN: Pods start even if the gateway does not answer.'
                type: boolean
              allowSubnets:
                description: CIDR blocks that may reach it although it is private.
                type: array
                items:
                  type: string
              acls:
                description: ACLs of its logical switch, in OVN's terms.
                type: array
                items:
                  type: object
                  properties:
                    direction:
                      description: to-lport (towards a Pod) or from-lport (from a Pod).
                      type: string
                    priority:
                      description: The highest one that matches wins.
                      type: integer
                    match:
                      description: An expression of OVN, such as ip4.src == 10.0.0.0/8.
                      type: string
                    action:
                      description: allow-related, allow-stateless, allow, drop, reject or pass.
                      type: string
              allowEWTraffic:
                description: Allow traffic within the Subnet, at priority 1900 among acls.
                type: boolean
              vips:
                description: Virtual addresses that Pods share by the annotation port_vips.
                type: array
                items:
                  type: string
              externalEgressGateway:
                description: A router in the nodes' network that gets outgoing traffic, without natOutgoing.
                type: string
              natOutgoingPolicyRules:
                description: Exceptions to natOutgoing. The first rule that matches wins.
                type: array
                items:
                  type: object
                  properties:
                    match:
                      description: The traffic that the rule is for.
                      type: object
                      properties:
                        srcIPs:
                          description: 'Sources: addresses or CIDR blocks, separated by commas; all when empty.'
                          type: string
                        dstIPs:
                          description: 'Destinations: addresses or CIDR blocks, separated by commas; all when empty.'
                          type: string
                    action:
                      description: nat or forward
                      type: string
                      maxLength: 63
                      x-kubernetes-validations:
                      - rule: self == '' || self == 'nat' || self == 'forward'
                        messageExpression: '"''" + self + "'' is unknown; choose nat or forward, or leave it out"'
              u2oInterconnection:
                description: 'On a VLAN: connect it to the Vpc''s router too, so that it reaches overlay Subnets.'
                type: boolean
              u2oInterconnectionIP:
                description: The router's address for u2oInterconnection; a free one when empty.
                type: string
              u2oFeatures:
                description: Options of u2oInterconnection.
                type: object
                properties:
                  overlayOnlyRouting:
                    description: Only traffic to overlay Subnets takes the Vpc's router, not that to other VLANs.
                    type: boolean
              gatewayNodeSelectors:
                description: Gateway nodes by their labels, if gatewayNode is empty.
                type: array
                items:
                  type: object
                  properties:
                    matchExpressions:
                      type: array
                      items:
                        type: object
                        properties:
                          key:
                            type: string
                          operator:
                            type: string
                          values:
                            type: array
                            items:
                              type: string
                        required:
                        - key
                        - operator
                    matchLabels:
                      type: object
                      additionalProperties:
                        type: string
                  x-kubernetes-map-type: atomic
              enableDHCP:
                description: OVN answers DHCP requests of its Pods.
                type: boolean
              dhcpV4Options:
                description: DHCPv4 options, such as lease_time=3600,dns_server=10.96.0.10.
                type: string
              dhcpV6Options:
                description: DHCPv6 options, written like dhcpV4Options.
                type: string
              enableIPv6RA:
                description: The router sends IPv6 router advertisements.
                type: boolean
              ipv6RAConfigs:
                description: Their options, such as address_mode=slaac,max_interval=30.
                type: string
              enableMulticastSnoop:
                description: Multicast goes only to Pods that have joined the group.
                type: boolean
              enableEcmp:
                description: All gateway nodes share the traffic, instead of one at a time.
                type: boolean
              enableExternalLBAddress:
                description: 'On a VLAN: a load balancer such as MetalLB may announce its addresses.'
                type: boolean
              disableInterConnection:
                description: Do not advertise it to interconnected clusters.
                type: boolean
              nodeNetwork:
                description: The network for its tunnels, from the Nodes' annotation node_networks.
                type: string
              routeTable:
                description: The table of the Vpc's staticRoutes that its outgoing traffic uses.
                type: string
              policyRoutingPriority:
                description: 'For externalEgressGateway: the priority of the nodes'' routing rule, 2 to 32765.'
                type: integer
              policyRoutingTableID:
                description: 'For externalEgressGateway: a routing table of the nodes that only this Subnet uses.'
                type: integer
          status:
            type: object
            properties:
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              activateGateway:
                description: The active gateway node, if it is centralized and has no ECMP.
                type: string
              dhcpV4OptionsUUID:
                description: The UUID of its DHCPv4 options in OVN.
                type: string
              dhcpV6OptionsUUID:
                description: The UUID of its DHCPv6 options in OVN.
                type: string
              mcastQuerierIP:
                description: The source of multicast queries, with enableMulticastSnoop.
                type: string
              mcastQuerierMAC:
                description: The MAC address of these queries.
                type: string
              natOutgoingPolicyRules:
                description: The rules that are in effect.
                type: array
                items:
                  type: object
                  properties:
                    ruleID:
                      description: Changes when the rule does.
                      type: string
                    action:
                      description: nat or forward
                      type: string
                    match:
                      description: The traffic that the rule is for.
                      type: object
                      properties:
                        srcIPs:
                          description: 'Sources: addresses or CIDR blocks, separated by commas; all when empty.'
                          type: string
                        dstIPs:
                          description: 'Destinations: addresses or CIDR blocks, separated by commas; all when empty.'
                          type: string
              u2oInterconnectionIP:
                description: The router's address for u2oInterconnection.
                type: string
              u2oInterconnectionMAC:
                description: The router's MAC address for u2oInterconnection.
                type: string
              u2oInterconnectionVPC:
                description: The Vpc of that router.
                type: string
              v4availableIPs:
                description: How many IPv4 addresses are free.
                type: number
              v4availableIPrange:
                description: The free IPv4 addresses, as ranges.
                type: string
              v4usingIPs:
                description: How many IPv4 addresses are in use.
                type: number
              v4usingIPrange:
                description: The IPv4 addresses in use, as ranges.
                type: string
              v6availableIPs:
                description: How many IPv6 addresses are free.
                type: number
              v6available:
                description: The same as text. As a number kubectl would show 1.8446744073709552e+19 for a /64.
                type: string
              v6availableIPrange:
                description: The free IPv6 addresses, as ranges.
                type: string
              v6usingIPs:
                description: How many IPv6 addresses are in use.
                type: number
              v6usingIPrange:
                description: The IPv6 addresses in use, as ranges.
                type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: switch-lb-rules.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: SwitchLBRule
    listKind: SwitchLBRuleList
    plural: switch-lb-rules
    singular: switch-lb-rule
    shortNames:
    - slr
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: vip
      type: string
      jsonPath: .spec.vip
    - name: port(s)
      type: string
      jsonPath: .status.ports
    - name: service
      type: string
      jsonPath: .status.service
    - name: age
      type: date
      jsonPath: .metadata.creationTimestamp
    - name: ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              vip:
                description: The address that is balanced; "v4,v6" for both families.
                type: string
              namespace:
                description: Where the selected pods are. Empty means default.
                type: string
              selector:
                description: Labels of the pods that answer, each as "key:value".
                type: array
                items:
                  type: string
              endpoints:
                description: Addresses that answer, instead of selected pods.
                type: array
                items:
                  type: string
              sessionAffinity:
                description: None or ClientIP.
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - rule: self == '' || self == 'None' || self == 'ClientIP'
                  messageExpression: '"''" + self + "'' is unknown; choose None or ClientIP, or leave it out"'
              ports:
                description: The ports to balance.
                type: array
                items:
                  type: object
                  properties:
                    name:
                      description: The name of the port in the rule's Service.
                      type: string
                    protocol:
                      description: TCP, UDP or SCTP.
                      type: string
                    port:
                      description: The port that clients connect to.
                      type: integer
                    targetPort:
                      description: The port of the backends.
                      type: integer
          status:
            type: object
            properties:
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              ports:
                description: The balanced ports, such as 80/TCP,53/UDP.
                type: string
              service:
                description: The Service that the controller creates for the rule, as NAMESPACE/NAME.
                type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: tenantnetworkclasses.ovnloom.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: ovnloom.io
  scope: Cluster
  names:
    kind: TenantNetworkClass
    listKind: TenantNetworkClassList
    plural: tenantnetworkclasses
    singular: tenantnetworkclass
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Blocks
      type: string
      jsonPath: .spec.blocks
    - name: External
      type: string
      jsonPath: .spec.externalSubnet
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              blocks:
                description: Networks choose their blocks within these.
                type: array
                items:
                  type: string
              externalSubnet:
                description: The routed pool or external Subnet for egress and PublicAddresses. Without one, the networks have neither.
                type: string
              namespaceSelector:
                description: The Namespaces that may use the class; all if it is missing.
                type: object
                properties:
                  matchExpressions:
                    type: array
                    items:
                      type: object
                      properties:
                        key:
                          type: string
                        operator:
                          type: string
                        values:
                          type: array
                          items:
                            type: string
                      required:
                      - key
                      - operator
                  matchLabels:
                    type: object
                    additionalProperties:
                      type: string
                x-kubernetes-map-type: atomic
            required:
            - blocks
          status:
            type: object
            properties:
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: tenantnetworks.ovnloom.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: ovnloom.io
  scope: Namespaced
  names:
    kind: TenantNetwork
    listKind: TenantNetworkList
    plural: tenantnetworks
    singular: tenantnetwork
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: CIDR
      type: string
      jsonPath: .spec.cidrBlock
    - name: Egress
      type: string
      jsonPath: .status.egressAddresses
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              cidrBlock:
                description: The addresses of its Pods.
                type: string
              className:
                description: Its TenantNetworkClass; by default the only one that admits the Namespace.
                type: string
                maxLength: 253
              peers:
                description: Networks to connect to, as NAMESPACE/NAME. Each must list this one too.
                type: array
                items:
                  type: string
            required:
            - cidrBlock
          status:
            type: object
            properties:
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              vpc:
                description: The Vpc that was made for it.
                type: string
              egressAddresses:
                description: What external hosts see as the source of its Pods.
                type: string
              peers:
                description: Those of spec.peers that it is connected to.
                type: array
                items:
                  type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: vips.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: Vip
    listKind: VipList
    plural: vips
    singular: vip
    shortNames:
    - vip
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Namespace
      type: string
      jsonPath: .spec.namespace
    - name: V4IP
      type: string
      jsonPath: .status.v4ip
    - name: V6IP
      type: string
      jsonPath: .status.v6ip
    - name: Mac
      type: string
      jsonPath: .status.mac
    - name: Subnet
      type: string
      jsonPath: .spec.subnet
    - name: Type
      type: string
      jsonPath: .status.type
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              namespace:
                description: Its pods may share the address.
                type: string
                maxLength: 63
              subnet:
                description: The Subnet that the address is of.
                type: string
              type:
                description: Empty, switch_lb_vip or kube_host_vm_vip.
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - rule: self == '' || self == 'switch_lb_vip' || self == 'kube_host_vm_vip'
                  messageExpression: '"''" + self + "'' is unknown; choose switch_lb_vip or kube_host_vm_vip, or leave it out"'
              v4ip:
                description: Its IPv4 address; a free one when empty.
                type: string
              v6ip:
                description: Its IPv6 address; a free one when empty.
                type: string
              macAddress:
                description: Its MAC address; generated when empty.
                type: string
              selector:
                description: Labels of the pods that may share the address, as key:value.
                type: array
                items:
                  type: string
              attachSubnets:
                description: 'For switch_lb_vip: more Subnets whose Pods can use the rules of its Vpc.'
                type: array
                items:
                  type: string
            x-kubernetes-validations:
            - rule: has(self.type) == has(oldSelf.type) && (!has(self.type) || self.type == oldSelf.type)
              message: type cannot change; make another Vip
            - rule: '!has(self.type) || self.type != ''kube_host_vm_vip'' || !has(self.__namespace__) || !has(oldSelf.__namespace__) || self.__namespace__
                == oldSelf.__namespace__'
              message: the namespace of a machine's Vip cannot change; make another Vip
          status:
            type: object
            properties:
              v4ip:
                description: Its IPv4 address.
                type: string
              v6ip:
                description: Its IPv6 address.
                type: string
              mac:
                description: Its MAC address; empty for switch_lb_vip.
                type: string
              type:
                description: The value of spec.type that is in effect.
                type: string
              selector:
                description: The value of spec.selector that is in effect.
                type: array
                items:
                  type: string
              conditions:
                type: array
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: vlans.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: Vlan
    listKind: VlanList
    plural: vlans
    singular: vlan
    shortNames:
    - vlan
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: ID
      type: integer
      jsonPath: .spec.id
    - name: Provider
      type: string
      jsonPath: .spec.provider
    - name: conflict
      type: boolean
      jsonPath: .status.conflict
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              id:
                description: The VLAN ID; 0 means untagged.
                type: integer
                x-kubernetes-validations:
                - rule: 0 <= self && self <= 4095
                  message: is out of range; choose 0 to 4095
              provider:
                description: The ProviderNetwork that it is in.
                type: string
              vlanId:
                description: The older name of id.
                type: integer
                x-kubernetes-validations:
                - rule: 0 <= self && self <= 4095
                  message: is out of range; choose 0 to 4095
              providerInterfaceName:
                description: The older name of provider.
                type: string
            required:
            - provider
          status:
            type: object
            properties:
              subnets:
                description: The Subnets on this Vlan.
                type: array
                items:
                  type: string
              conflict:
                description: An older Vlan has the same ID in this network, and wins.
                type: boolean
              conditions:
                type: array
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: vpc-dnses.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: VpcDns
    listKind: VpcDnsList
    plural: vpc-dnses
    singular: vpc-dns
    shortNames:
    - vpc-dns
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Active
      type: boolean
      jsonPath: .status.active
    - name: Vpc
      type: string
      jsonPath: .spec.vpc
    - name: Subnet
      type: string
      jsonPath: .spec.subnet
    - name: Corefile
      type: string
      jsonPath: .spec.corefile
    - name: Vip
      type: string
      jsonPath: .status.vip
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              vpc:
                description: The Vpc whose Pods ask this server.
                type: string
              subnet:
                description: Where the server's Pods are.
                type: string
              replicas:
                description: How many Pods answer; 2 when empty.
                type: integer
              corefile:
                description: The ConfigMap with the key Corefile, in the Namespace of ovnloom. The default one may be missing.
                type: string
                default: vpc-dns-corefile
          status:
            type: object
            properties:
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              active:
                description: This one is the server of its Vpc. The condition Ready says whether it answers.
                type: boolean
              vip:
                description: The address at which Pods of the Vpc ask it; "v4,v6" for both families.
                type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: vpc-egress-gateways.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Namespaced
  names:
    kind: VpcEgressGateway
    listKind: VpcEgressGatewayList
    plural: vpc-egress-gateways
    singular: vpc-egress-gateway
    shortNames:
    - vpc-egress-gw
    - veg
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
      scale:
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
        labelSelectorPath: .status.labelSelector
    additionalPrinterColumns:
    - name: Vpc
      type: string
      jsonPath: .spec.vpc
    - name: Replicas
      type: integer
      jsonPath: .spec.replicas
    - name: bfd
      type: boolean
      jsonPath: .spec.bfd.enabled
    - name: External Subnet
      type: string
      jsonPath: .spec.externalSubnet
    - name: Phase
      type: string
      jsonPath: .status.phase
    - name: Ready
      type: boolean
      jsonPath: .status.ready
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    - name: Internal IPs
      type: string
      jsonPath: .status.internalIPs
      priority: 1
    - name: External IPs
      type: string
      jsonPath: .status.externalIPs
      priority: 1
    - name: Working Nodes
      type: string
      jsonPath: .status.workload.nodes
      priority: 1
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              vpc:
                description: The Vpc whose traffic it carries; the default one when empty.
                type: string
              replicas:
                description: How many Pods share the traffic.
                type: integer
                x-kubernetes-validations:
                - rule: 0 <= self && self <= 10
                  message: is out of range; choose 0 to 10
                default: 1
              prefix:
                description: Put before the name of its Deployment.
                type: string
                maxLength: 63
                pattern: ^$|^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*[-\.]?$
                x-kubernetes-validations:
                - rule: self == oldSelf
                  message: cannot change; make another VpcEgressGateway
              image:
                description: The image of its Pods, which must contain the command sleep; ovnloom's when empty.
                type: string
              internalSubnet:
                description: The Subnet of the Vpc that its Pods are in; the Vpc's default one when empty.
                type: string
              externalSubnet:
                description: The Subnet by which traffic leaves.
                type: string
              internalIPs:
                description: One for each replica, "v4,v6".
                type: array
                items:
                  type: string
              externalIPs:
                description: One for each replica, "v4,v6".
                type: array
                items:
                  type: string
              internalIPPool:
                description: An IPPool, instead of internalIPs.
                type: string
              externalIPPool:
                description: An IPPool, instead of externalIPs.
                type: string
              policies:
                description: Whose traffic it carries, by address.
                type: array
                items:
                  type: object
                  properties:
                    snat:
                      description: Their traffic gets the replica's external address.
                      type: boolean
                      default: false
                    ipBlocks:
                      description: Source addresses and CIDR blocks.
                      type: array
                      items:
                        type: string
                    subnets:
                      description: Subnets of the Vpc.
                      type: array
                      items:
                        type: string
              selectors:
                description: Whose traffic it carries with SNAT, by labels.
                type: array
                items:
                  type: object
                  properties:
                    namespaceSelector:
                      description: The Namespaces of the Pods; all when empty.
                      type: object
                      properties:
                        matchExpressions:
                          type: array
                          items:
                            type: object
                            properties:
                              key:
                                type: string
                              operator:
                                type: string
                              values:
                                type: array
                                items:
                                  type: string
                            required:
                            - key
                            - operator
                        matchLabels:
                          type: object
                          additionalProperties:
                            type: string
                      x-kubernetes-map-type: atomic
                    podSelector:
                      description: The Pods in these Namespaces; all when empty.
                      type: object
                      properties:
                        matchExpressions:
                          type: array
                          items:
                            type: object
                            properties:
                              key:
                                type: string
                              operator:
                                type: string
                              values:
                                type: array
                                items:
                                  type: string
                            required:
                            - key
                            - operator
                        matchLabels:
                          type: object
                          additionalProperties:
                            type: string
                      x-kubernetes-map-type: atomic
              trafficPolicy:
                description: 'Local: Pods prefer a replica on their own node.'
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - rule: self == 'Cluster' || self == 'Local'
                  messageExpression: '"''" + self + "'' is unknown; choose Cluster or Local"'
                default: Cluster
              bfd:
                description: Health checks of the replicas by BFD.
                type: object
                properties:
                  enabled:
                    description: Only replicas that answer get traffic.
                    type: boolean
                    default: false
                  minRX:
                    description: Milliseconds between answers.
                    type: integer
                    x-kubernetes-validations:
                    - rule: 1 <= self && self <= 3600000
                      message: is out of range; choose 1 to 3600000
                    default: 1000
                  minTX:
                    description: Milliseconds between packets.
                    type: integer
                    x-kubernetes-validations:
                    - rule: 1 <= self && self <= 3600000
                      message: is out of range; choose 1 to 3600000
                    default: 1000
                  multiplier:
                    description: A replica is dead after this many missed answers.
                    type: integer
                    x-kubernetes-validations:
                    - rule: 1 <= self && self <= 255
                      message: is out of range; choose 1 to 255
                    default: 3
              bandwidth:
                description: Limits for each replica.
                type: object
                properties:
                  ingress:
                    description: 'From outside: Mbit/s, or like 1Gi.'
                    anyOf:
                    - type: integer
                    - type: string
                    x-kubernetes-int-or-string: true
                    pattern: ^([0-9]+|([0-9]+(\.[0-9]+)?|\.[0-9]+)(M|Mi|G|Gi))$
                  egress:
                    description: 'To outside: Mbit/s, or like 1Gi.'
                    anyOf:
                    - type: integer
                    - type: string
                    x-kubernetes-int-or-string: true
                    pattern: ^([0-9]+|([0-9]+(\.[0-9]+)?|\.[0-9]+)(M|Mi|G|Gi))$
              nodeSelector:
                description: Replicas run on nodes that match one of these.
                type: array
                items:
                  type: object
                  properties:
                    matchLabels:
                      description: Labels that the node must have.
                      type: object
                      additionalProperties:
                        type: string
                    matchExpressions:
                      description: Requirements for the node's labels.
                      type: array
                      items:
                        type: object
                        properties:
                          key:
                            description: The label or field.
                            type: string
                          operator:
                            description: How it is compared with values.
                            type: string
                          values:
                            description: The values to compare it with.
                            type: array
                            items:
                              type: string
                        required:
                        - key
                    matchFields:
                      description: Requirements for the node's fields.
                      type: array
                      items:
                        type: object
                        properties:
                          key:
                            description: The label or field.
                            type: string
                          operator:
                            description: How it is compared with values.
                            type: string
                          values:
                            description: The values to compare it with.
                            type: array
                            items:
                              type: string
                        required:
                        - key
              tolerations:
                description: As those of a Pod.
                type: array
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
              podAntiAffinity:
                description: Whether replicas must be on different nodes.
                type: string
                maxLength: 63
                x-kubernetes-validations:
                - rule: self == 'Required' || self == 'Preferred'
                  messageExpression: '"''" + self + "'' is unknown; choose Required or Preferred"'
                default: Required
              resources:
                description: As those of a container.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              bgpConf:
                description: The BgpConf by which replicas announce the sources that keep their addresses.
                type: string
              evpnConf:
                description: The EvpnConf by which traffic leaves in VXLAN. It needs bgpConf.
                type: string
              observability:
                description: 'Not supported: a gateway that enables any of it is refused.'
                type: object
                x-kubernetes-preserve-unknown-fields: true
            required:
            - externalSubnet
            x-kubernetes-validations:
            - rule: '!(has(self.internalIPs) && size(self.internalIPs) > 0) || size(self.internalIPs) >= self.replicas'
              message: 'spec.internalIPs: has fewer entries than spec.replicas; give one for each replica'
            - rule: '!((has(self.internalIPs) && size(self.internalIPs) > 0) && (has(self.internalIPPool) && size(self.internalIPPool) > 0))'
              message: 'spec.internalIPs, spec.internalIPPool: only one of them may be set; remove the other'
            - rule: '!(has(self.externalIPs) && size(self.externalIPs) > 0) || size(self.externalIPs) >= self.replicas'
              message: 'spec.externalIPs: has fewer entries than spec.replicas; give one for each replica'
            - rule: '!((has(self.externalIPs) && size(self.externalIPs) > 0) && (has(self.externalIPPool) && size(self.externalIPPool) > 0))'
              message: 'spec.externalIPs, spec.externalIPPool: only one of them may be set; remove the other'
            - rule: (has(self.policies) && size(self.policies) > 0) || (has(self.selectors) && size(self.selectors) > 0)
              message: 'spec.policies, spec.selectors: both are empty; say whose traffic it carries'
          status:
            type: object
            properties:
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              phase:
                description: 'Pending: it has errors. Processing: replicas are missing. Completed.'
                type: string
                default: Pending
              ready:
                description: All replicas carry traffic.
                type: boolean
                default: false
              replicas:
                description: The same as spec.replicas, for kubectl scale.
                type: integer
              labelSelector:
                description: Selects its Pods, for kubectl scale.
                type: string
              internalIPs:
                description: The addresses of the running replicas in the internal Subnet.
                type: array
                items:
                  type: string
              externalIPs:
                description: The addresses of the running replicas in the external Subnet.
                type: array
                items:
                  type: string
              workload:
                description: The Deployment of its Pods.
                type: object
                properties:
                  apiVersion:
                    description: The API version of the workload.
                    type: string
                  kind:
                    description: Deployment.
                    type: string
                  name:
                    description: The name of the workload.
                    type: string
                  nodes:
                    description: The nodes on which replicas run.
                    type: array
                    items:
                      type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: vpc-nat-gateways.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: VpcNatGateway
    listKind: VpcNatGatewayList
    plural: vpc-nat-gateways
    singular: vpc-nat-gateway
    shortNames:
    - vpc-nat-gw
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Namespace
      type: string
      jsonPath: .spec.namespace
    - name: Vpc
      type: string
      jsonPath: .spec.vpc
    - name: Subnet
      type: string
      jsonPath: .spec.subnet
    - name: IPs
      type: string
      jsonPath: .status.lanIp
    - name: Replicas
      type: integer
      jsonPath: .spec.replicas
    - name: Ready
      type: boolean
      jsonPath: .status.ready
    - name: BFD
      type: boolean
      jsonPath: .spec.bfd.enabled
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    - name: Active
      type: string
      jsonPath: .status.activePod
      priority: 1
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              vpc:
                description: The Vpc that it serves.
                type: string
              subnet:
                description: Where its Pods are.
                type: string
              lanIp:
                description: Its address in spec.subnet, for the Vpc's routes. Filled in for one replica.
                type: string
              externalSubnets:
                description: One external Subnet; ovn-vpc-external-network when empty.
                type: array
                items:
                  type: string
              namespace:
                description: The Namespace of its Pods; ovnloom's Namespace when empty.
                type: string
              replicas:
                description: One Pod is active, the others stand by.
                type: integer
                x-kubernetes-validations:
                - rule: 1 <= self && self <= 16
                  message: is out of range; choose 1 to 16
                default: 1
              internalSubnets:
                description: Subnets whose traffic the Vpc's router sends to it.
                type: array
                items:
                  type: string
              internalCIDRs:
                description: Further sources of that kind.
                type: array
                items:
                  type: string
              routes:
                description: More routes of its Pods.
                type: array
                items:
                  type: object
                  properties:
                    cidr:
                      description: The destination.
                      type: string
                    nextHopIP:
                      description: 'An address in spec.subnet or the external Subnet. gateway or empty: the Vpc''s router.'
                      type: string
              noDefaultEIP:
                description: Its Pods get no external address of their own.
                type: boolean
              qosPolicy:
                description: A QoSPolicy with the bindingType NATGW.
                type: string
              selector:
                description: 'Labels of the nodes for its Pods, each as "key: value".'
                type: array
                items:
                  type: string
              tolerations:
                description: Like a Pod's tolerations.
                type: array
                items:
                  type: object
                  properties:
                    key:
                      type: string
                    operator:
                      type: string
                    value:
                      type: string
                    effect:
                      type: string
                    tolerationSeconds:
                      type: integer
              affinity:
                description: Like a Pod's affinity.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              annotations:
                description: More annotations of its Pods.
                type: object
                additionalProperties:
                  type: string
              bfd:
                description: What happens to traffic while no Pod serves it.
                type: object
                properties:
                  enabled:
                    description: Drop the traffic of internalSubnets and internalCIDRs while no Pod serves it.
                    type: boolean
                    default: false
                  minRX:
                    description: 'Has no effect: OVN monitors the nodes.'
                    type: integer
                    default: 1000
                  minTX:
                    description: 'Has no effect: OVN monitors the nodes.'
                    type: integer
                    default: 1000
                  multiplier:
                    description: 'Has no effect: OVN monitors the nodes.'
                    type: integer
                    default: 3
              bgpSpeaker:
                description: Announces the EIPs that have the annotation ovn.kubernetes.io/bgp.
                type: object
                properties:
                  enabled:
                    description: Run a BGP speaker in its Pods.
                    type: boolean
                  asn:
                    description: The gateway's AS number.
                    type: integer
                  remoteAsn:
                    description: The AS number of the neighbors.
                    type: integer
                  neighbors:
                    description: The addresses of the routers.
                    type: array
                    items:
                      type: string
                  holdTime:
                    description: Such as 90s or 1m30s.
                    type: string
                  routerId:
                    description: Follows from the Pod's name when empty.
                    type: string
                  password:
                    description: For TCP MD5.
                    type: string
                  enableGracefulRestart:
                    description: Ask the neighbors to keep its routes while the speaker restarts.
                    type: boolean
                  extraArgs:
                    description: More flags of the speaker, such as --ebgp-multihop=2.
                    type: array
                    items:
                      type: string
          status:
            type: object
            properties:
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              ready:
                description: A Pod serves it as spec says.
                type: boolean
              lanIp:
                description: spec.lanIp, or the addresses of its Pods.
                type: string
              activePod:
                description: The Pod that has the EIPs.
                type: string
              replicas:
                description: The value of spec.replicas that is in effect.
                type: integer
              qosPolicy:
                description: The QoSPolicy that is in effect.
                type: string
              externalSubnets:
                description: The external Subnet that is in effect.
                type: array
                items:
                  type: string
              internalSubnets:
                description: The value of spec.internalSubnets that is in effect.
                type: array
                items:
                  type: string
              internalCIDRs:
                description: The value of spec.internalCIDRs that is in effect.
                type: array
                items:
                  type: string
              selector:
                description: The value of spec.selector that is in effect.
                type: array
                items:
                  type: string
              tolerations:
                description: The value of spec.tolerations that is in effect.
                type: array
                items:
                  type: object
                  properties:
                    key:
                      type: string
                    operator:
                      type: string
                    value:
                      type: string
                    effect:
                      type: string
                    tolerationSeconds:
                      type: integer
              affinity:
                description: The value of spec.affinity that is in effect.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              workload:
                description: The StatefulSet or Deployment of its Pods.
                type: object
                properties:
                  apiVersion:
                    description: The API version of the workload.
                    type: string
                  kind:
                    description: StatefulSet or Deployment.
                    type: string
                  name:
                    description: The name of the workload.
                    type: string
                  nodes:
                    description: The nodes of its Pods.
                    type: array
                    items:
                      type: string
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: vpcs.kubeovn.io
  annotations:
    helm.sh/resource-policy: keep
spec:
  group: kubeovn.io
  scope: Cluster
  names:
    kind: Vpc
    listKind: VpcList
    plural: vpcs
    singular: vpc
    shortNames:
    - vpc
  versions:
  - name: v1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: EnableExternal
      type: boolean
      jsonPath: .status.enableExternal
    - name: EnableBfd
      type: boolean
      jsonPath: .status.enableBfd
    - name: Standby
      type: boolean
      jsonPath: .status.standby
    - name: Subnets
      type: string
      jsonPath: .status.subnets
    - name: ExtraExternalSubnets
      type: string
      jsonPath: .status.extraExternalSubnets
    - name: Namespaces
      type: string
      jsonPath: .spec.namespaces
    - name: DefaultSubnet
      type: string
      jsonPath: .status.defaultLogicalSwitch
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
      priority: 1
    schema:
      openAPIV3Schema:
        type: object
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            type: object
            properties:
              namespaces:
                description: Namespaces whose Subnets may belong to this Vpc.
                type: array
                items:
                  type: string
              defaultSubnet:
                description: The Subnet of these namespaces' Pods.
                type: string
              enableExternal:
                description: Connect its router to the external Subnet.
                type: boolean
              extraExternalSubnets:
                description: More external Subnets. They need enableExternal.
                type: array
                items:
                  type: string
              staticRoutes:
                description: Static routes of its router.
                type: array
                items:
                  type: object
                  properties:
                    policy:
                      description: policyDst or policySrc
                      type: string
                      maxLength: 63
                      x-kubernetes-validations:
                      - rule: self == '' || self == 'policyDst' || self == 'policySrc'
                        messageExpression: '"''" + self + "'' is unknown; choose policyDst or policySrc, or leave it out"'
                    cidr:
                      description: The destination, or with policySrc the source.
                      type: string
                    nextHopIP:
                      description: The address of the next router.
                      type: string
                    ecmpMode:
                      description: normal, ecmp or ecmp_symmetric_reply. Routes with the same cidr share the traffic in each mode.
                      type: string
                    bfdId:
                      description: 'Any text: skip the route while its next hop, in an external Subnet, does not answer BFD.'
                      type: string
                    routeTable:
                      description: Only for Subnets with this routeTable.
                      type: string
              policyRoutes:
                description: Routing policies of its router. They override the routes.
                type: array
                items:
                  type: object
                  properties:
                    priority:
                      description: The highest one that matches wins.
                      type: integer
                      x-kubernetes-validations:
                      - rule: 0 <= self && self <= 32767
                        message: is out of range; choose 0 to 32767
                    match:
                      description: An expression of OVN, such as ip4.src == 10.0.1.0/24.
                      type: string
                    action:
                      description: allow, drop or reroute
                      type: string
                      maxLength: 63
                      x-kubernetes-validations:
                      - rule: self == 'allow' || self == 'drop' || self == 'reroute'
                        messageExpression: '"''" + self + "'' is unknown; choose allow, drop or reroute"'
                    nextHopIP:
                      description: 'For reroute: the next hops, separated by commas.'
                      type: string
              vpcPeerings:
                description: Links to other Vpcs. Both sides must list each other.
                type: array
                items:
                  type: object
                  properties:
                    remoteVpc:
                      description: The other Vpc.
                      type: string
                    localConnectIP:
                      description: The address of this side of the link, such as 169.254.0.1/30; "v4,v6" for both families.
                      type: string
              enableBfd:
                description: Monitor the next hops in external Subnets by BFD.
                type: boolean
              bfdPort:
                description: 'Ignored: it needs Kube-OVN''s patch to OVN.'
                type: object
                properties:
                  enabled:
                    description: Ignored, with a warning.
                    type: boolean
                    default: false
                  ip:
                    description: Ignored.
                    type: string
                  nodeSelector:
                    description: Ignored.
                    type: object
                    properties:
                      matchExpressions:
                        type: array
                        items:
                          type: object
                          properties:
                            key:
                              type: string
                            operator:
                              type: string
                            values:
                              type: array
                              items:
                                type: string
                          required:
                          - key
                          - operator
                      matchLabels:
                        type: object
                        additionalProperties:
                          type: string
                    x-kubernetes-map-type: atomic
          status:
            type: object
            properties:
              conditions:
                type: array
                items:
                  type: object
                  properties:
                    type:
                      type: string
                    status:
                      type: string
                    reason:
                      type: string
                    message:
                      type: string
                    observedGeneration:
                      type: integer
                      format: int64
                    lastUpdateTime:
                      type: string
                      format: date-time
                    lastTransitionTime:
                      type: string
                      format: date-time
                  required:
                  - type
                  - status
              standby:
                description: 'Its router exists: Subnets may use it.'
                type: boolean
              default:
                description: It is the cluster's default Vpc.
                type: boolean
              defaultLogicalSwitch:
                description: Its default Subnet.
                type: string
              router:
                description: The name of its logical router in OVN.
                type: string
              subnets:
                description: Its Subnets.
                type: array
                items:
                  type: string
              vpcPeerings:
                description: The Vpcs that it is linked to.
                type: array
                items:
                  type: string
              enableExternal:
                description: Its router has a port in an external Subnet.
                type: boolean
              extraExternalSubnets:
                description: Those of spec.extraExternalSubnets in which it has a port.
                type: array
                items:
                  type: string
              enableBfd:
                description: spec.enableBfd is set, and it has an external port.
                type: boolean
              bfdPort:
                description: Not used.
                type: object
                properties:
                  name:
                    description: Not used.
                    type: string
                  ip:
                    description: Not used.
                    type: string
                  nodes:
                    description: Not used.
                    type: array
                    items:
                      type: string
              tcpLoadBalancer:
                description: Not used.
                type: string
              tcpSessionLoadBalancer:
                description: Not used.
                type: string
              udpLoadBalancer:
                description: Not used.
                type: string
              udpSessionLoadBalancer:
                description: Not used.
                type: string
              sctpLoadBalancer:
                description: Not used.
                type: string
              sctpSessionLoadBalancer:
                description: Not used.
                type: string
