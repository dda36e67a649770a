apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
data:
  server.properties: |
    {{- include "ottla.server" . | nindent 4 }}
  # For tools in the pods: --command-config /mnt/shared/config/client.properties
  client.properties: |
    bootstrap.servers={{ .Release.Name }}.{{ .Release.Namespace }}.svc:9092
    {{- if .Values.tls.secretName }}
    security.protocol=SSL
    {{- include "ottla.stores" . | nindent 4 }}
    {{- end }}
