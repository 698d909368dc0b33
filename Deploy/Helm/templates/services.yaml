apiVersion: v1
kind: Service
metadata:
  name: {{ include "warbler.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "warbler.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "warbler.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 8008, targetPort: client, appProtocol: http}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "warbler.name" . }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "warbler.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  # The nodes must find each other before they have a quorum and become ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "warbler.selector" . | nindent 4 }}
  ports:
    - {name: peer, port: 8449, targetPort: peer}
    - {name: metrics, port: 9008, targetPort: metrics}
