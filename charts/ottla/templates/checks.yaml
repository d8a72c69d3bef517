{{- /* Rejects combinations of values that would start a broken or open cluster. */}}
{{- $name := include "ottla.name" . }}
{{- if gt (len $name) 48 }}
{{- fail (printf "the name %s is longer than 48 characters; choose a shorter release name" $name) }}
{{- end }}
{{- if and .Values.founding (lt (int .Values.replicas) (int .Values.voters)) }}
{{- fail (printf "replicas is %v, but voters is %v; a new cluster of one broker needs voters=1, and to shrink one, see docs/kubernetes.md#scaling" .Values.replicas .Values.voters) }}
{{- end }}
{{- with .Values.access }}
{{- if and .enabled (not $.Values.tls.secretName) }}
{{- fail "access.enabled would send passwords in plaintext; set tls.secretName" }}
{{- end }}
{{- if and .users (not (and .enabled .passwordSecretName)) }}
{{- fail "access.users needs access.enabled and access.passwordSecretName" }}
{{- end }}
{{- end }}
{{- /* Not in the schema, whose errors would repeat a key in a URL. */}}
{{- $option := `(endpoint=https?://[\[\]\w.:/-]+|region=[\w-]+|credentials=machine)` }}
{{- $url := printf `^(s3|gs|az)://[\w.-]+(/[\w./=-]*)?(\?%s(&%s)*)?$` $option $option }}
{{- range $key := list "archive" "backup" }}
{{- with get $.Values $key }}
{{- if and (or .location .enabled) (not (regexMatch $url .location)) }}
{{- fail (printf "%s.location is not a bucket's URL without keys, such as s3://BUCKET/PATH?region=NAME; see docs/backup.md#buckets" $key) }}
{{- end }}
{{- if and .location (not (or .secretName $.Values.serviceAccountName (contains "credentials=machine" .location))) }}
{{- fail (printf "%s.location has no credentials; set %s.secretName or serviceAccountName, or add the option credentials=machine" $key $key) }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.external }}
{{- if .enabled }}
{{- if not (or $.Values.tls.secretName .allowPlaintext) }}
{{- fail "external.enabled without TLS lets everyone who reaches a listener read, write and delete; set tls.secretName, or external.allowPlaintext=true" }}
{{- end }}
{{- if and (eq .type "LoadBalancer") (not (contains "{id}" .host)) }}
{{- fail (printf "external.host is %q, but each load balancer needs its own name; use a pattern such as ottla-{id}.example.org" .host) }}
{{- end }}
{{- if and $.Values.tls.secretName (not .host) }}
{{- fail "external.host is empty; with TLS, set it to a name that is in the brokers' certificates" }}
{{- end }}
{{- end }}
{{- end }}
{{- if not (or .Values.tls.secretName .Values.allowPlaintext) }}
{{- fail "without TLS, every pod that reaches a broker may read, write and delete; set tls.secretName, or allowPlaintext=true for a trial" }}
{{- end }}
