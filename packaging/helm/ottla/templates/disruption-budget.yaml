apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
spec:
  # A pod that starts counts as available only once its replicas are in sync.
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "ottla.selector" . | nindent 6 }}
