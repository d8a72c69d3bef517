apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "ottla.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "ottla.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "ottla.name" . }}-brokers
  replicas: {{ .Values.replicas }}
  # No broker is ready before a majority of the voters runs. Updates still take one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "ottla.selector" . | nindent 6 }}
  template:
    metadata:
      {{- $annotations := dict "kubectl.kubernetes.io/default-container" "broker" }}
      labels: {{ merge (include "ottla.selector" . | fromYaml) .Values.podLabels | toJson }}
      annotations: {{ merge $annotations .Values.podAnnotations | toJson }}
    spec:
      {{- include "ottla.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- if .Values.oneBrokerPerNode }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "ottla.selector" . | nindent 18 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          # DoNotSchedule would exclude every node without a zone.
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "ottla.selector" . | nindent 14 }}
      {{- if .Values.dnsCacheSeconds }}
      # A new pod has a new address. Its broker must not lead while others still resolve the old one.
      initContainers:
        - name: wait-for-dns
          {{- include "ottla.container" . | nindent 10 }}
          command: [sleep, {{ .Values.dnsCacheSeconds | quote }}]
          resources: {{ toJson .Values.resources }}
      {{- end }}
      containers:
        - name: broker
          {{- include "ottla.container" . | nindent 10 }}
          command:
            - sh
            - -c
            - |
              exec ottla broker \
              {{- range $key, $value := include "ottla.derivedSettings" . | fromYaml }}
                "--set={{ $key }}={{ $value }}" \
              {{- end }}
                "$@"
            - sh
          args: {{ include "ottla.arguments" . }}
          env:
            - name: BROKER_ID
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}
            - name: ZONE
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: NODE_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            {{- if .Values.allowPlaintext }}
            - {name: OTTLA_ALLOW_OPEN_LISTENERS, value: "true"}
            {{- end }}
            # These are for `kubectl exec POD -- ottla ...`.
            - {name: OTTLA_BOOTSTRAP, value: "$(POD_NAME).{{ include "ottla.domain" . }}:7092"}
            {{- if .Values.tls.secretName }}
            - {name: OTTLA_CERTS, value: /etc/ottla/tls}
            {{- end }}
            {{- if (.Values.archive).caSecretName }}
            - {name: SSL_CERT_FILE, value: /etc/ottla/bucket/ca.pem}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          {{- with (.Values.archive).secretName }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: grpc, containerPort: 7092}
            - {name: replication, containerPort: 7292}
            - {name: http, containerPort: 8092}
            {{- if .Values.schemaRegistry.enabled }}
            - {name: schemas, containerPort: 8081}
            {{- end }}
            {{- if .Values.external.enabled }}
            - {name: kafka-external, containerPort: 9192}
            - {name: grpc-external, containerPort: 7192}
            {{- end }}
          # /healthz passes during recovery and without a majority, where a restart would not help.
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Updates and evictions wait for this, so the next broker stops only once this one is in sync.
          readinessProbe:
            httpGet: {path: /syncedz, port: http}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/ottla}
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.tls.secretName }}
            # Without subPath, so that renewed certificates reach a running broker.
            - {name: tls, mountPath: /etc/ottla/tls, readOnly: true}
            {{- end }}
            {{- if (.Values.archive).caSecretName }}
            - {name: bucket-ca, mountPath: /etc/ottla/bucket, readOnly: true}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- with .Values.tls.secretName }}
        - {name: tls, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- with (.Values.archive).caSecretName }}
        - {name: bucket-ca, secret: {secretName: {{ quote . }}, items: [{key: ca.pem, path: ca.pem}]}}
        {{- end }}
  volumeClaimTemplates:
    # These labels must not include the version: an upgrade cannot change them.
    - metadata:
        name: data
        labels: {{- include "ottla.selector" . | nindent 10 }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}
