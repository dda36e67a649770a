{{/* The domain of the pods' names. */}}
{{- define "ottla.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "ottla.selector" -}}
app.kubernetes.io/name: ottla
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ottla.labels" -}}
{{ include "ottla.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* Empty for the namespace's default account. With --reuse-values, a release of an earlier chart lacks these values. */}}
{{- define "ottla.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ if .name }}{{ .name }}{{ else if .create }}{{ $.Release.Name }}{{ end }}{{ end }}
{{- end }}

{{/* Kubernetes refuses to change the size in a StatefulSet, so one that exists keeps its own. */}}
{{- define "ottla.claimSize" -}}
{{- with (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name).spec }}
{{- (first .volumeClaimTemplates).spec.resources.requests.storage }}
{{- else }}
{{- .Values.storage.size }}
{{- end }}
{{- end }}

{{/* The certificate and the authority, for nodes and for tools in their pods. Nodes follow changes of these files. */}}
{{- define "ottla.stores" -}}
config.providers=secret
config.providers.secret.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
config.providers.secret.param.allowed.paths=/etc/kafka/secrets
ssl.keystore.type=PEM
ssl.keystore.certificate.chain=${secret:/etc/kafka/secrets:tls.crt}
ssl.keystore.key=${secret:/etc/kafka/secrets:tls.key}
ssl.truststore.type=PEM
ssl.truststore.certificates=${secret:/etc/kafka/secrets:ca.crt}
{{- end }}

{{/* What all nodes share. It does not depend on the number of nodes, so that scaling restarts no pod. */}}
{{- define "ottla.server" -}}
{{- $protocol := ternary "SSL" "PLAINTEXT" (ne .Values.tls.secretName "") }}
{{- $replicas := min (int .Values.controllers) 3 }}
{{- $inSync := min $replicas 2 -}}
controller.listener.names=CONTROLLER
inter.broker.listener.name=NODES
listener.security.protocol.map=CLIENTS:{{ $protocol }},NODES:{{ $protocol }},CONTROLLER:{{ $protocol }}
log.dirs=/var/lib/kafka/data/logs
ottla.probes.listener=0.0.0.0:9405
ottla.metrics.listener=0.0.0.0:9404
{{- /* An empty controller waits for all others. Pods that end after a minute and back off for five might never meet. */}}
initial.broker.registration.timeout.ms=3600000
default.replication.factor={{ $replicas }}
min.insync.replicas={{ $inSync }}
offsets.topic.replication.factor={{ $replicas }}
transaction.state.log.replication.factor={{ $replicas }}
transaction.state.log.min.isr={{ $inSync }}
share.coordinator.state.topic.replication.factor={{ $replicas }}
share.coordinator.state.topic.min.isr={{ $inSync }}
{{- if .Values.tls.secretName }}
{{ include "ottla.stores" . }}
listener.name.clients.ssl.client.auth={{ .Values.tls.clientAuth }}
listener.name.nodes.ssl.client.auth=required
listener.name.controller.ssl.client.auth=required
{{- end }}
{{- range $key, $value := .Values.config }}
{{- if has $key (list "node.id" "process.roles" "listeners" "advertised.listeners" "controller.quorum.voters" "log.dirs") }}
{{- fail (printf "config.%s: the chart sets this key itself" $key) }}
{{- end }}
{{- /* Helm would print a large number with an exponent. */}}
{{ $key }}={{ if kindIs "string" $value }}{{ $value }}{{ else }}{{ toJson $value }}{{ end }}
{{- end }}
{{- end }}

{{/* The command of a pod. The voters are here, since Helm changes the ConfigMap even if Kubernetes then refuses the StatefulSet. */}}
{{- define "ottla.start" -}}
{{- $voters := list }}
{{- range $id := until (int .Values.controllers) }}
{{- $voters = append $voters (printf "%d@%s-%d.%s:9093" $id $.Release.Name $id (include "ottla.domain" $)) }}
{{- end -}}
export KAFKA_CONTROLLER_QUORUM_VOTERS={{ join "," $voters }}
id=${POD_NAME##*-}
host=$POD_NAME.{{ include "ottla.domain" . }}
export KAFKA_NODE_ID=$id KAFKA_PROCESS_ROLES=broker
export KAFKA_LISTENERS=CLIENTS://:9092,NODES://:9094
export KAFKA_ADVERTISED_LISTENERS=CLIENTS://$host:9092,NODES://$host:9094
if [ "$id" -lt {{ int .Values.controllers }} ]; then
  KAFKA_PROCESS_ROLES+=,controller
  KAFKA_LISTENERS+=,CONTROLLER://:9093
  KAFKA_ADVERTISED_LISTENERS+=,CONTROLLER://$host:9093
fi
{{- if .Values.racks.label }}
if [ -z "$KAFKA_BROKER_RACK" ]; then
  echo "This pod has no label {{ .Values.racks.label }}, which racks.label names. Kubernetes copies a machine's zone to its pods since 1.35." >&2
  exit 1
fi
{{- end }}
exec ottla container --config /tmp/server.properties
{{- end }}
