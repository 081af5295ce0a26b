# Generated from crates/oxkeeper-operator-core/src/api by `UPDATE=1 cargo test -p oxkeeper-operator-core`.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: oxkeepertasks.oxkeeper.internal
spec:
  group: oxkeeper.internal
  scope: Namespaced
  names:
    kind: OxkeeperTask
    singular: oxkeepertask
    plural: oxkeepertasks
    shortNames:
    - oxt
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
    - name: Phase
      type: string
      jsonPath: .status.phase
    - name: Age
      type: date
      jsonPath: .metadata.creationTimestamp
    - name: Message
      type: string
      jsonPath: .status.message
    schema:
      openAPIV3Schema:
        description: An operation on an OxkeeperCluster that runs once.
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
              restart:
                type: object
                description: Replaces all pods one at a time, and the leader last.
              snapshot:
                type: object
                description: Uploads a snapshot to the cluster's backup.
              replaceVolume:
                type: object
                properties:
                  member:
                    type: string
                    description: The name of the member's pod.
                    maxLength: 4096
                    minLength: 1
                  claimUid:
                    type: string
                    description: >-
                      The member's claimUid from the cluster's status. The task is rejected if it
                      differs.
                    maxLength: 4096
                    minLength: 1
                  discardHistory:
                    type: string
                    description: >-
                      Permits deleting data that the ensemble may lack. A task without it tells you
                      the value, if one is needed.
                    maxLength: 4096
                required:
                - member
                - claimUid
                description: >-
                  Deletes the claims of one member while the others serve. The member then copies
                  the data from the leader.
              recover:
                type: object
                properties:
                  survivor:
                    type: string
                    description: The name of a pod that still has its data.
                    maxLength: 4096
                    minLength: 1
                  zxid:
                    type: string
                    description: >-
                      The survivor's zxid from the cluster's status, in quotes. The task is rejected
                      if it differs.
                    maxLength: 4096
                    pattern: ^0x[0-9a-fA-F]{1,16}$
                required:
                - survivor
                - zxid
                description: Continues from one member after a majority has lost its data.
              restore:
                type: object
                properties:
                  ensembleId:
                    type: string
                    description: >-
                      The ensembleId from the cluster's status, in quotes. The task is rejected if it
                      differs.
                    maxLength: 4096
                    minLength: 1
                  empty:
                    type: boolean
                    description: Starts without any data, instead of restoring a timeline.
                    default: false
                  timeline:
                    type: integer
                    format: int32
                    minimum: 0
                    description: >-
                      A timeline from the cluster's status or from `oxkeeper backup list`. 0 restores
                      nothing.
                    default: 0
                    maximum: 2147483647
                  time:
                    type: string
                    description: >-
                      A time with its offset, such as "2026-03-01T09:30:00Z". The default is the
                      latest point.
                    default: ""
                    maxLength: 4096
                    pattern: >-
                      ^(|[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}(\.[0-9]+)?(Z|[-+][0-9]{2}:[0-9]{2}))$
                  zxid:
                    type: string
                    description: Instead of time, a zxid in quotes, such as "0x200000a3c".
                    default: ""
                    maxLength: 4096
                    pattern: ^(|0x[0-9a-fA-F]{1,16})$
                  url:
                    type: string
                    description: >-
                      The backup to restore, if it is not the one in backup.url. It must be in the
                      same store.
                    default: ""
                    maxLength: 4096
                    pattern: ^(|((s3|gs|az)://|file:///|/)[^\s@?#$"'\\]+)$
                  epoch:
                    type: integer
                    format: int32
                    minimum: 0
                    description: >-
                      Consents to restore a timeline that a later one has replaced. The refusal in
                      the log of the container `restore` names the number. 0 gives no consent.
                    default: 0
                    maximum: 2147483647
                required:
                - ensembleId
                description: Starts a new ensemble after all members have lost their data.
            required:
            - cluster
            description: >-
              An operation that runs once. It cannot be changed, and has exactly one of the
              five operations.
            x-kubernetes-validations:
            - message: spec cannot change, because a task runs once; create another task
              rule: self == oldSelf
            - message: "spec must have exactly one of restart, snapshot, replaceVolume, recover and restore, such as `restart: {}`"
              rule: "[has(self.restart), has(self.snapshot), has(self.replaceVolume), has(self.recover), has(self.restore)] .exists_one(given, given)"
            - message: restore must have exactly one of timeline and empty
              rule: "!has(self.restore) || (self.restore.timeline > 0) != self.restore.empty"
              fieldPath: .restore
            - message: restore.empty allows no time, zxid or url
              rule: "!has(self.restore) || !self.restore.empty || self.restore.time + self.restore.zxid + self.restore.url == ''"
              fieldPath: .restore.empty
            - message: restore.time and restore.zxid must not both be set
              rule: "!has(self.restore) || self.restore.time == '' || self.restore.zxid == ''"
              fieldPath: .restore.time
          status:
            type: object
            properties:
              phase:
                description: Pending, Running, Succeeded, Rejected or Failed. The last three are final.
                type: string
                enum:
                - Pending
                - Running
                - Succeeded
                - Rejected
                - Failed
              message:
                type: string
                description: What the task waits for, or its result.
              claimUids:
                type: array
                items:
                  type: string
                description: The UIDs of the claims that a replaceVolume task deletes.
              observedGeneration:
                type: integer
                format: int64
                description: The generation of the spec that this status describes.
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
                  Ready is true once the task has succeeded. Reconciling is listed until it ends,
                  and Stalled if it was rejected or has failed.
            description: The progress of a task.
            default:
              observedGeneration: -1
