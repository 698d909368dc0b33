# Required. The part after the colon in user IDs (@alice:example.org). It can never change.
serverName: ""

# The URL at which clients reach the server. Default: https://SERVERNAME
publicUrl: ""

# The number of nodes: 1, 3 or 5. Three nodes tolerate one failure, and five tolerate two.
replicas: 3

# The region and zone of each pod, beginning with pod 0, for `warbler cluster placement`. For example:
# [{region: eu, zone: eu-1}, {region: us}, {region: asia}]. The list describes where the pods run and
# does not move them. It may be longer than `replicas`. A change restarts the nodes one at a time.
locations: []

image:
  # The repository to which you pushed the Warbler image.
  repository: localhost/warbler
  # Default: the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
  # The names of Secrets with registry credentials.
  pullSecrets: []

upgrade:
  # The time for which a pod with a new version must pass `warbler cluster check` before it becomes ready
  # and the next pod is replaced. 0 disables this health gate. A change does not restart the pods.
  observeSeconds: 60

# The name of a Secret with the entries root.key and join.secret. If it is empty, the chart generates
# a Secret once and never changes or deletes it. `helm template` and Argo CD require this value.
existingSecret: ""

# The volume of each node. Kubernetes does not allow changes to these values after the installation.
persistence:
  size: 20Gi
  # Default: the default storage class of the Kubernetes cluster.
  storageClass: ""

# Further settings of warbler.yaml, for example {server: {registration: token}}. They are stored in a
# ConfigMap, so put passwords in `extraSecrets` instead. A change restarts the nodes one at a time.
config: {}

# The names of Secrets to mount at /run/secrets/NAME, for settings that name a file.
extraSecrets: []

# Further environment variables, volumes and mounts of the server's container.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# The address ranges of the ingress controller's pods. The server accepts X-Forwarded-For only from
# these addresses. Required if `ingress.enabled` is true. Anything else in these ranges could forge
# client addresses, so this value requires `networkPolicy.clientsFrom` and a Service of the type
# ClusterIP, unless `networkPolicy.enabled` is false.
trustedProxies: []

service:
  type: ClusterIP
  annotations: {}

# Runs the web client Element Web from Element's own image, if `url` is set.
element:
  # The URL of the client, with a host name of its own, for example https://app.example.org.
  url: ""
  image: ghcr.io/element-hq/element-web:v1.12.35

# An Ingress for the host names in `publicUrl` and `element.url`.
ingress:
  enabled: false
  className: ""
  annotations: {}
  # The Secret with the TLS certificate for these names. Default: the controller's default certificate.
  tlsSecret: ""

# Restricts incoming connections. Only the nodes of this release can reach the cluster port.
networkPolicy:
  enabled: true
  # The NetworkPolicy peers that can reach the client port. Default: all sources.
  # Required if `trustedProxies` is set.
  clientsFrom: []
  # The peers that can reach the metrics port. Default: the pods of the release's namespace.
  metricsFrom: []

# Requires the Prometheus Operator.
serviceMonitor:
  enabled: false
  labels: {}
  interval: 30s

# The identity of the nodes, for access to cloud storage without a permanent key.
serviceAccount:
  # Whether the chart creates the service account.
  create: false
  # Default: the name of the StatefulSet if `create` is true, or else the namespace's default account.
  name: ""
  # For example {eks.amazonaws.com/role-arn: ARN}. This requires `create`.
  annotations: {}

backup:
  # Required for a new server other than localhost: an rclone remote as NAME:PATH, /var/backups/warbler
  # for `existingClaim`, or `none` to run without a backup. Pod 0 starts this backup if the server has
  # none and was not restored.
  target: ""
  # A Secret with the entry rclone.conf, which defines rclone remotes.
  rcloneSecret: ""
  # A PersistentVolumeClaim with the access mode ReadWriteMany, mounted at /var/backups/warbler.
  existingClaim: ""

# Gives the nodes access to a directory for `warbler media store add`. For a bucket, use backup.rcloneSecret.
mediaStore:
  # A PersistentVolumeClaim with the access mode ReadWriteMany, mounted at /srv/warbler-media.
  existingClaim: ""

# Restores a backup into the empty volume of pod 0. Only that pod runs while `recoverySecret` is set.
restore:
  # A Secret with the entry warbler-recovery.txt.
  recoverySecret: ""
  # Further options of `warblerd --restore`, for example [--to, "2026-12-24 17:30"].
  # To change them after the restore, also delete the volume of pod 0.
  options: []

# The node sizes its threads and caches from `limits`, or without them from the host
# (`warbler guide Install#resources-threads-caches-and-connections`).
resources:
  requests:
    cpu: 250m
    memory: 1Gi
  limits:
    # The caches use at most three eighths of this limit.
    memory: 2Gi

# The defaults satisfy the `restricted` Pod Security Standard.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 991
  runAsGroup: 991
  fsGroup: 991
  # With the default policy, the kubelet makes the key rings accessible to the group at each start.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

# Replaces the default, which prefers a different machine and a different zone for each pod.
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
# For example {azure.workload.identity/use: "true"}.
podLabels: {}
