{{- $external := .Values.external }}
{{- $isNodePort := eq $external.type "NodePort" }}
{{- range $id := until ($external.enabled | ternary (int .Values.replicas) 0) }}
{{- $pod := printf "%s-%d" (include "ottla.name" $) $id }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-external
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "ottla.labels" $ | nindent 4 }}
    app.kubernetes.io/component: external
  {{- with $external.annotations }}
  annotations: {{ toJson . | replace "{id}" (toString $id) }}
  {{- end }}
spec:
  type: {{ $external.type }}
  # A broker may lead some partitions while it catches up with others, and while it stops.
  publishNotReadyAddresses: true
  {{- if and (not $isNodePort) $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson $external.loadBalancerSourceRanges }}
  {{- end }}
  selector:
    {{- include "ottla.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - name: kafka
      port: 9092
      targetPort: kafka-external
      {{- if $isNodePort }}
      nodePort: {{ add $external.firstKafkaNodePort $id }}
      {{- end }}
    - name: grpc
      port: 7092
      targetPort: grpc-external
      {{- if $isNodePort }}
      nodePort: {{ add $external.firstGrpcNodePort $id }}
      {{- end }}
    {{- if $.Values.schemaRegistry.enabled }}
    - name: schemas
      port: 8081
      targetPort: schemas
      {{- if $isNodePort }}
      nodePort: {{ add $external.firstSchemaRegistryNodePort $id }}
      {{- end }}
    {{- end }}
{{- end }}
