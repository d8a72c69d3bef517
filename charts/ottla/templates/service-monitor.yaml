{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "ottla.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ merge (include "ottla.labels" . | fromYaml) .Values.serviceMonitor.labels | toJson }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: ottla
      app.kubernetes.io/instance: {{ .Release.Name | quote }}
      app.kubernetes.io/component: brokers
  endpoints:
    - port: http
      interval: {{ .Values.serviceMonitor.interval }}
      {{- with .Values.tls.secretName }}
      scheme: https
      tlsConfig:
        serverName: {{ include "ottla.host" $ }}
        ca:
          secret: {name: {{ quote . }}, key: ca.pem}
        cert:
          secret: {name: {{ quote . }}, key: prometheus.pem}
        keySecret: {name: {{ quote . }}, key: prometheus-key.pem}
      {{- end }}
      # The alerts and the dashboard expect one job per cluster, with a name that starts with "ottla".
      relabelings:
        - targetLabel: job
          replacement: ottla/{{ .Release.Namespace }}/{{ .Release.Name }}
{{- end }}
