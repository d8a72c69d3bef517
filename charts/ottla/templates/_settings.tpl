{{/*
The settings that the chart derives, as YAML. The container's shell expands the variables.

Nothing here depends on `replicas`, so scaling restarts no broker.
*/}}
{{- define "ottla.derivedSettings" -}}
{{- $name := include "ottla.name" . }}
{{- $domain := include "ottla.domain" . }}
{{- $voters := list }}
{{- range until (int .Values.voters) }}
{{- $voters = append $voters (printf "%d@%s-%d.%s:7092" . $name . $domain) }}
{{- end }}
{{- $protocol := .Values.access.enabled | ternary "SASL_SSL" "AUTO" }}
node.id: ${BROKER_ID}
broker.rack: {{ eq .Values.rack "zone" | ternary "${ZONE:-$NODE_NAME}" "${NODE_NAME}" }}
{{- if .Values.founding }}
controller.quorum.voters: {{ join "," $voters }}
{{- else }}
{{- /* The Service for clients has no address while no broker is ready, so name pods instead. */}}
{{- $servers := list }}
{{- range until (int (max 3 .Values.voters)) }}
{{- $servers = append $servers (printf "%s-%d.%s:7092" $name . $domain) }}
{{- end }}
controller.quorum.bootstrap.servers: {{ join "," $servers }}
{{- end }}
log.dir: /var/lib/ottla/data
http.listen: 0.0.0.0:8092
{{- if .Values.external.enabled }}
{{- $host := .Values.external.host | replace "{id}" "${BROKER_ID}" | default "${NODE_IP}" }}
{{- $kafka := printf "$((%d+BROKER_ID))" (int .Values.external.firstKafkaNodePort) }}
{{- $grpc := printf "$((%d+BROKER_ID))" (int .Values.external.firstGrpcNodePort) }}
{{- $schemas := printf "$((%d+BROKER_ID))" (int .Values.external.firstSchemaRegistryNodePort) }}
{{- $ports := eq .Values.external.type "NodePort" | ternary (list $kafka $grpc $schemas) (list "9092" "7092" "8081") }}
listeners: INTERNAL://0.0.0.0:9092,EXTERNAL://0.0.0.0:9192
advertised.listeners: INTERNAL://${POD_NAME}.{{ $domain }}:9092,EXTERNAL://{{ $host }}:{{ index $ports 0 }}
listener.security.protocol.map: INTERNAL:{{ $protocol }},EXTERNAL:{{ $protocol }}
grpc.listen: INTERNAL://0.0.0.0:7092,EXTERNAL://0.0.0.0:7192
grpc.advertised: INTERNAL://${POD_NAME}.{{ $domain }}:7092,EXTERNAL://{{ $host }}:{{ index $ports 1 }}
{{- if .Values.schemaRegistry.enabled }}
schema.registry.advertised: EXTERNAL={{ $host }}:{{ index $ports 2 }}
{{- end }}
{{- else }}
listeners: INTERNAL://0.0.0.0:9092
advertised.listeners: INTERNAL://${POD_NAME}.{{ $domain }}:9092
listener.security.protocol.map: INTERNAL:{{ $protocol }}
grpc.listen: INTERNAL://0.0.0.0:7092
grpc.advertised: INTERNAL://${POD_NAME}.{{ $domain }}:7092
{{- end }}
{{- if .Values.tls.secretName }}
ssl.ca.location: /etc/ottla/tls/ca.pem
ssl.certificate.location: /etc/ottla/tls/broker-${BROKER_ID}.pem
ssl.key.location: /etc/ottla/tls/broker-${BROKER_ID}-key.pem
{{- end }}
{{- if .Values.access.enabled }}
authorizer.enable: "true"
{{- end }}
schema.registry.listen: {{ .Values.schemaRegistry.enabled | ternary "0.0.0.0:8081" "off" | quote }}
{{- end }}

{{/* The settings that `settings` may override, as YAML. It adds to `http.api.hosts`. */}}
{{- define "ottla.defaultSettings" -}}
{{- $name := include "ottla.name" . }}
{{- $hosts := list $name (printf "%s.%s" $name .Release.Namespace) (printf "%s.%s.svc" $name .Release.Namespace) }}
http.api.hosts: {{ append $hosts (include "ottla.host" .) | join "," }}
grpc.replication.listen: 0.0.0.0:7292
{{- if ge (int .Values.voters) 3 }}
default.replication.factor: "3"
min.insync.replicas: "2"
{{- end }}
{{- with (.Values.archive).location }}
archive.location: {{ quote . }}
{{- end }}
{{- if .Values.access.enabled }}
super.users: User:CN=client
{{- if .Values.serviceMonitor.enabled }}
authorizer.metrics.names.principals: User:CN=prometheus
{{- end }}
{{- end }}
{{- end }}

{{/* Those and `settings`, as a JSON list of arguments. No shell expands them. */}}
{{- define "ottla.arguments" -}}
{{- $derived := include "ottla.derivedSettings" . | fromYaml }}
{{- $settings := include "ottla.defaultSettings" . | fromYaml }}
{{- $known := .Files.Get "setting-names.txt" | splitList "\n" }}
{{- range $key, $value := .Values.settings }}
{{- if not (has $key $known) }}
{{- fail (printf "settings: %q is not a broker setting; see docs/configuration.md" $key) }}
{{- end }}
{{- if hasKey $derived $key }}
{{- fail (printf "settings: the chart derives %q from its other values; remove it" $key) }}
{{- end }}
{{- /* toJson keeps a large number from becoming 6.048e+08, and $$ is a literal $. */}}
{{- $text := kindIs "string" $value | ternary $value (toJson $value) | replace "$" "$$" }}
{{- if eq $key "http.api.hosts" }}
{{- $text = printf "%s,%s" (get $settings $key) $text | splitList "," | compact | uniq | join "," }}
{{- end }}
{{- $_ := set $settings $key $text }}
{{- end }}
{{- $arguments := list }}
{{- range $key, $value := $settings }}
{{- $arguments = append $arguments (printf "--set=%s=%s" $key $value) }}
{{- end }}
{{- toJson $arguments }}
{{- end }}
