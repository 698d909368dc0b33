apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "warbler.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "warbler.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "warbler.name" . }}-peers
  # During a restore, further pods would restore the backup too and become separate servers.
  replicas: {{ if .Values.restore.recoverySecret }}1{{ else }}{{ .Values.replicas }}{{ end }}
  # A pod is ready only with a quorum, so pods that start in order would wait forever.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    # With an explicit partition, a deleted pod returns with the new version during an update.
    rollingUpdate: {partition: 0}
  selector:
    matchLabels:
      {{- include "warbler.selector" . | nindent 6 }}
  template:
    {{- include "warbler.pod" . | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        {{- include "warbler.claim" . | nindent 8 }}
