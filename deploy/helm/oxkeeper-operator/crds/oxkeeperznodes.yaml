# Generated from crates/oxkeeper-operator-core/src/api by `UPDATE=1 cargo test -p oxkeeper-operator-core`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: oxkeeperznodes.oxkeeper.internal
spec:
  group: oxkeeper.internal
  scope: Namespaced
  names:
    kind: OxkeeperZnode
    singular: oxkeeperznode
    plural: oxkeeperznodes
    shortNames:
    - oxz
    categories:
    - oxkeeper
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources:
      status: {}
    additionalPrinterColumns:
    - name: Cluster
      type: string
      jsonPath: .spec.cluster
    - name: Path
      type: string
      jsonPath: .spec.path
    - name: Ready
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].status
    - name: Reason
      type: string
      jsonPath: .status.conditions[?(@.type=="Ready")].reason
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    - name: Connect
      type: string
      jsonPath: .status.connectString
      priority: 1
    schema:
      openAPIV3Schema:
        description: >-
          A znode in an OxkeeperCluster, with its ACL and quota. Deleting the resource
          keeps the data.
        type: object
        required:
        - spec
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
              cluster:
                type: string
                description: The name of the OxkeeperCluster, in the same namespace.
                maxLength: 52
                pattern: ^([a-z]([-a-z0-9]*[a-z0-9])?)?$
                minLength: 1
              path:
                type: string
                description: The path of the znode, such as /solr.
                maxLength: 4096
              acl:
                type: array
                items:
                  type: string
                  maxLength: 4096
                description: >-
                  The entries of the znode's ACL as scheme:id:permissions, such as
                  sasl:solr:cdrwa. Without any, the ACL stays as it is.
                default: []
                maxItems: 128
              inheritAcl:
                type: boolean
                description: >-
                  Adds the inheritance marker to the ACL. The znodes that applications create
                  below this one with the open ACL then get its ACL instead. Existing descendants stay
                  as they are.
                default: false
              quota:
                type: object
                properties:
                  count:
                    type: integer
                    format: int64
                    description: A soft limit of the number of znodes. The metrics report it, and no write fails.
                    minimum: 1
                    maximum: 2147483647
                  bytes:
                    type: integer
                    format: int64
                    description: A soft limit of the size of the data. The metrics report it, and no write fails.
                    minimum: 1
                  hardCount:
                    type: integer
                    format: int64
                    description: The number of znodes above which writes fail, if zookeeper.enforceQuota is true.
                    minimum: 1
                    maximum: 2147483647
                  hardBytes:
                    type: integer
                    format: int64
                    description: The size of the data above which writes fail, if zookeeper.enforceQuota is true.
                    minimum: 1
                description: >-
                  The limits of the znode and its descendants. Without them, the quota stays as
                  it is.
            required:
            - cluster
            - path
            description: A znode with its ACL and quota. Deleting the resource keeps the data.
            x-kubernetes-validations:
            - message: cluster cannot change, because the data would not move; create another resource
              rule: self.cluster == oldSelf.cluster
              fieldPath: .cluster
            - message: path cannot change, because the data would not move; create another resource
              rule: self.path == oldSelf.path
              fieldPath: .path
            - message: >-
                path must be an absolute path below the root, such as /solr, without an empty,
                `.` or `..` component
              rule: self.path.matches('^(/[^/]+)+$') && !self.path.matches('/[.][.]?(/|$)')
              fieldPath: .path
            - message: >-
                path must not contain control characters, private-use characters or characters
                above U+FFEF
              rule: self.path.matches(r'^[^\p{Cc}\p{Co}\x{fff0}-\x{10ffff}]*$')
              fieldPath: .path
            - message: path must be outside /zookeeper, which belongs to the servers
              rule: "!self.path.matches('^/zookeeper(/|$)')"
              fieldPath: .path
            - message: >-
                acl entries must be world:anyone, digest:USER:HASH, ip:ADDRESS, sasl:NAME or
                x509:SUBJECT, then a colon and letters of cdrwa
              rule: >-
                self.acl.all(entry, entry.matches(
                '^(world:anyone|digest:[^:]+:[A-Za-z0-9+/=]{28,}|ip:[0-9a-fA-F.:]+(/[0-9]+)?|(sasl|x509):.+):[cdrwa]{1,5}$'))
              fieldPath: .acl
          status:
            type: object
            properties:
              observedGeneration:
                type: integer
                format: int64
                description: The generation of the spec that this status describes.
              connectString:
                type: string
                description: The address for clients, with the path as its chroot.
              conditions:
                type: array
                items:
                  description: One aspect of a resource's state.
                  type: object
                  properties:
                    type:
                      description: The name of the condition.
                      type: string
                    status:
                      description: True, False or Unknown.
                      type: string
                    reason:
                      description: The cause, as one word.
                      type: string
                    message:
                      description: What is wrong, and what to do.
                      type: string
                    observedGeneration:
                      description: The generation of the spec that the condition describes.
                      type: integer
                      format: int64
                    lastTransitionTime:
                      description: When the status last changed.
                      type: string
                  required:
                  - type
                  - status
                  - reason
                  - message
                  - observedGeneration
                  - lastTransitionTime
                description: >-
                  Ready, which says whether the znode matches the spec. If it does not, also
                  Reconciling or Stalled.
            description: The state of a znode.
            default:
              observedGeneration: -1
