apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: blocklists.example.com}
spec:
  group: example.com
  scope: Cluster
  names: {plural: blocklists, singular: blocklist, kind: Blocklist, listKind: BlocklistList}
  versions:
    - name: v1
      served: true
      storage: true
      subresources: {status: {}}
      additionalPrinterColumns:
        - {name: Until, type: string, jsonPath: .spec.until}
        - {name: Expired, type: boolean, jsonPath: .status.expired}
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              properties:
                networks: {type: array, items: {type: string}, description: "CIDR blocks of IPv4 and IPv6."}
                until: {type: string, format: date-time, description: "When the list ends; empty: never."}
            status:
              type: object
              properties:
                expired: {type: boolean}
                conditions: {type: array, items: {type: object, x-kubernetes-preserve-unknown-fields: true}}
