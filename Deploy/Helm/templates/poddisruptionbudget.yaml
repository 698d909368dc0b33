apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "warbler.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "warbler.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "warbler.selector" . | nindent 6 }}
