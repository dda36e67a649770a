# The address at which clients begin. It leads to pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
spec:
  selector:
    {{- include "ottla.selector" . | nindent 4 }}
  ports:
    - {name: clients, port: 9092, targetPort: clients}
---
# The names of the pods. A node needs the others' names to become ready, so these must exist before.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "ottla.selector" . | nindent 4 }}
  ports:
    - {name: clients, port: 9092, targetPort: clients}
    - {name: controller, port: 9093, targetPort: controller}
    - {name: nodes, port: 9094, targetPort: nodes}
    - {name: metrics, port: 9404, targetPort: metrics}
