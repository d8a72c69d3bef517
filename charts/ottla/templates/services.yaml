{{- $name := include "ottla.name" . }}
# Gives each pod its DNS name. Brokers must find each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-brokers
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
    app.kubernetes.io/component: brokers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "ottla.selector" . | nindent 4 }}
  ports: {{- include "ottla.servicePorts" . | nindent 4 }}
---
# The bootstrap address of clients: any ready broker.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
    app.kubernetes.io/component: bootstrap
spec:
  selector: {{- include "ottla.selector" . | nindent 4 }}
  ports: {{- include "ottla.servicePorts" . | nindent 4 }}
