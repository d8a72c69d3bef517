{{- if (.Values.backup).enabled }}
{{- $name := printf "%s-backup" (include "ottla.name" .) }}
{{- $selector := include "ottla.selector" . | fromYaml }}
{{- $_ := set $selector "app.kubernetes.io/component" "backup" }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "ottla.labels" . | nindent 4 }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {{ toJson $selector }}
  template:
    metadata:
      labels: {{ merge (dict) $selector .Values.podLabels | toJson }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "ottla.pod" . | nindent 6 }}
      containers:
        - name: backup
          {{- include "ottla.container" . | nindent 10 }}
          command:
            - ottla
            - backup
            - create
            - {{ quote .Values.backup.location }}
            - --every={{ .Values.backup.every }}
            - --keep-since={{ .Values.backup.keepSince }}
            - --report
            - --metrics-listen=0.0.0.0:8192
          env:
            - {name: OTTLA_BOOTSTRAP, value: "{{ include "ottla.host" . }}:7092"}
            {{- if .Values.tls.secretName }}
            - {name: OTTLA_CERTS, value: /etc/ottla/tls}
            {{- end }}
            {{- if .Values.backup.caSecretName }}
            - {name: SSL_CERT_FILE, value: /etc/ottla/bucket/ca.pem}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          {{- with .Values.backup.secretName }}
          envFrom:
            - secretRef: {name: {{ quote . }}}
          {{- end }}
          ports:
            - {name: metrics, containerPort: 8192}
          resources: {{ toJson .Values.backup.resources }}
      {{- if or .Values.tls.secretName .Values.backup.caSecretName }}
          volumeMounts:
            {{- if .Values.tls.secretName }}
            - {name: tls, mountPath: /etc/ottla/tls, readOnly: true}
            {{- end }}
            {{- if .Values.backup.caSecretName }}
            - {name: bucket-ca, mountPath: /etc/ottla/bucket, readOnly: true}
            {{- end }}
      volumes:
        {{- with .Values.backup.caSecretName }}
        - {name: bucket-ca, secret: {secretName: {{ quote . }}, items: [{key: ca.pem, path: ca.pem}]}}
        {{- end }}
        {{- with .Values.tls.secretName }}
        - name: tls
          secret:
            secretName: {{ quote . }}
            items:
              {{- range list "ca.pem" "client.pem" "client-key.pem" }}
              - {key: {{ . }}, path: {{ . }}}
              {{- end }}
        {{- end }}
      {{- end }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ merge (dict) $selector (include "ottla.labels" . | fromYaml) | toJson }}
spec:
  clusterIP: None
  # A pod that keeps failing must count as down, not disappear.
  publishNotReadyAddresses: true
  selector: {{ toJson $selector }}
  ports:
    - {name: metrics, port: 8192, targetPort: metrics}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ merge (include "ottla.labels" . | fromYaml) .Values.serviceMonitor.labels | toJson }}
spec:
  selector:
    matchLabels: {{ toJson $selector }}
  endpoints:
    - port: metrics
      interval: {{ .Values.serviceMonitor.interval }}
      # The alerts and the dashboard expect the brokers' job with this prefix.
      relabelings:
        - targetLabel: job
          replacement: backup-ottla/{{ .Release.Namespace }}/{{ .Release.Name }}
{{- end }}
{{- end }}
