# See docs/kubernetes.md. values.schema.json rejects unknown keys.

image:
  # Build it from the project's Dockerfile, and push it where your nodes can pull it.
  repository: ottla
  tag: ""  # by default the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The number of brokers. Drain a broker before you lower it.
replicas: 3
# How many of the first brokers found the cluster as voters: 1, 3 or 5. Do not change it later.
voters: 3
# Set it to false after you have changed the voters. A broker with an empty volume then only joins.
founding: true

# Broker settings (docs/configuration.md), such as `log.retention.hours: 72`.
# http.api.hosts adds to the Service's names; super.users replaces the chart's User:CN=client.
settings: {}

# The source of broker.rack. zone: the pod's zone label, or else its node's name. node: its node's name.
rack: zone
# Set it to false for a trial on fewer nodes than brokers.
oneBrokerPerNode: true

# Kubernetes does not allow changing these in an existing StatefulSet.
storage:
  size: 20Gi
  className: ""  # by default the cluster's

# A broker uses about one core.
resources:
  requests: {cpu: "1", memory: 1Gi}
  limits: {memory: 2Gi}

# Without tls.secretName, every pod that reaches a broker may read, write and delete. Set this for such a trial.
allowPlaintext: false

tls:
  # A Secret with ca.pem, client.pem and client-key.pem, and with broker-N.pem and broker-N-key.pem
  # for each broker. It enables TLS on every listener. Without `access`, clients need a certificate.
  secretName: ""

# Passwords and rules (ACLs). This needs tls.secretName; client.pem is the administrator.
access:
  enabled: false
  # A Secret with each user's password under the user's name.
  passwordSecretName: ""
  # billing:
  #   - {operation: read, topic: orders}
  #   - {operation: read, group: billing., prefix: true}
  users: {}

# Listeners for clients outside Kubernetes, with one Service per broker.
external:
  enabled: false
  type: LoadBalancer  # or NodePort
  # The address that clients use, with {id} for the broker's id: ottla-{id}.example.org.
  # With NodePort and without TLS, it defaults to the IP address of the broker's node.
  host: ""
  # With NodePort, broker N has these ports plus N.
  firstKafkaNodePort: 30900
  firstGrpcNodePort: 30700
  firstSchemaRegistryNodePort: 30800
  annotations: {}  # of each Service; values may contain {id}
  loadBalancerSourceRanges: []
  # Without TLS, everyone who reaches a listener may read, write and delete.
  allowPlaintext: false

# On port 8081.
schemaRegistry:
  enabled: true

# Continuous backups (docs/backup.md), by one more pod. It connects with client.pem.
backup:
  enabled: false
  # A bucket's URL, such as s3://acme-backups/shop?region=eu-west-1.
  location: ""
  # A Secret with the bucket's keys under the names of their variables, such as AWS_ACCESS_KEY_ID.
  secretName: ""
  # A Secret with ca.pem, if the bucket's server has a certificate from a private CA.
  caSecretName: ""
  every: 1m
  keepSince: 30d
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}

# The store for old records (docs/archive.md); a URL and Secrets as for backups.
archive:
  location: ""
  secretName: ""
  caSecretName: ""

# For the Prometheus Operator. With TLS, it logs in with prometheus.pem and prometheus-key.pem of tls.secretName.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}

clusterDomain: cluster.local
# How long the cluster's DNS caches a pod's address. A new pod waits this long before it starts its broker.
dnsCacheSeconds: 30
terminationGracePeriodSeconds: 60
podAnnotations: {}
podLabels: {}
# Set runAsUser, runAsGroup and fsGroup to null where the platform assigns them.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
nodeSelector: {}
tolerations: []
priorityClassName: ""
# An existing ServiceAccount, if a workload identity replaces the keys of a bucket.
serviceAccountName: ""
# Further variables for the brokers and the backup pod, such as HTTPS_PROXY.
extraEnv: []
