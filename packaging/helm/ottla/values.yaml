# `cargo xtask image` builds the image. Push it to a registry of yours, and name that here.
image:
  repository: ottla
  # By default the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Each pod is a broker, and its number is its node id. Drain the last pods before you lower this.
nodes: 3
# The first pods are controllers, too. This cannot be changed after the installation.
controllers: 3
# By default derived from the namespace and the release, so that a new installation continues with the old volumes.
clusterId: ""

# Further keys of server.properties, such as log.retention.hours: 48
config: {}
# Further variables of the container, in the format of Kubernetes. KAFKA_LOG_RETENTION_HOURS sets log.retention.hours.
env: []

storage:
  # After a change, helm upgrade prints the commands that enlarge the volumes.
  size: 100Gi
  # By default the cluster's default class.
  className: ""

tls:
  # A secret with tls.crt, tls.key and ca.crt, as cert-manager writes it. With it, all of Kafka's ports use TLS, and nodes show each
  # other the certificate. It needs the names *.RELEASE-nodes.NAMESPACE.svc and RELEASE.NAMESPACE.svc, and both server and client usage.
  secretName: ""
  # Whether clients must show a certificate, too: none, requested or required.
  clientAuth: none

racks:
  # The label of a pod that is its broker.rack, such as topology.kubernetes.io/zone. Pods are spread evenly over its values.
  # Kubernetes copies this label from the machine to the pod since 1.35; before that, an admission webhook must.
  label: ""

# The node uses free memory as page cache, which counts towards a limit.
resources:
  requests:
    cpu: 500m
    memory: 1Gi

# Whether two pods may share a machine, as in a cluster for tests.
shareMachines: false
nodeSelector: {}
tolerations: []
podAnnotations: {}
podLabels: {}

# The account of the pods, such as for a cloud's role. Without create and name, the namespace's default one.
serviceAccount:
  create: false
  # With create, by default the name of the release.
  name: ""
  annotations: {}
  # Whether pods get a token for the API of Kubernetes.
  automountToken: false

# Further volumes and their mounts, in the format of Kubernetes, such as a secret with the key file of a bucket.
extraVolumes: []
extraVolumeMounts: []

# A stopping node hands over its partitions, for five minutes at most, and syncs its logs.
terminationGracePeriodSeconds: 600
