{{- if .Values.access.users }}
# Sets the users' passwords and adds their rules after every install and upgrade. It removes nothing.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "ottla.name" . }}-users
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "ottla.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  activeDeadlineSeconds: 900
  backoffLimit: 3
  template:
    metadata:
      {{- $labels := include "ottla.labels" . | fromYaml }}
      {{- $_ := set $labels "app.kubernetes.io/component" "users" }}
      labels: {{ merge $labels .Values.podLabels | toJson }}
    spec:
      {{- include "ottla.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: users
          {{- include "ottla.container" . | nindent 10 }}
          command:
            - sh
            - -ec
            - |
              until ottla user list > /dev/null; do sleep 2; done
              {{- range $user, $rules := .Values.access.users }}
              OTTLA_NEW_PASSWORD="$(cat /etc/ottla/passwords/{{ $user }})" ottla user add {{ $user }}
              {{- range $rules }}
              ottla acl add {{ $user }} {{ .operation }}
                {{- with .topic }} --topic={{ squote . | replace "$" "$$" }}{{ end }}
                {{- with .group }} --group={{ squote . | replace "$" "$$" }}{{ end }}
                {{- with .transactionalId }} --transactional-id={{ squote . | replace "$" "$$" }}{{ end }}
                {{- if .cluster }} --cluster{{ end }}
                {{- if .prefix }} --prefix{{ end }}
                {{- if .deny }} --deny{{ end }}
              {{- end }}
              {{- end }}
          env:
            - {name: OTTLA_BOOTSTRAP, value: "{{ include "ottla.host" . }}:7092"}
            - {name: OTTLA_CERTS, value: /etc/ottla/tls}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            - {name: tls, mountPath: /etc/ottla/tls, readOnly: true}
            - {name: passwords, mountPath: /etc/ottla/passwords, readOnly: true}
      volumes:
        - name: tls
          secret:
            secretName: {{ quote .Values.tls.secretName }}
            items:
              {{- range list "ca.pem" "client.pem" "client-key.pem" }}
              - {key: {{ . }}, path: {{ . }}}
              {{- end }}
        - name: passwords
          secret:
            secretName: {{ quote .Values.access.passwordSecretName }}
{{- end }}
