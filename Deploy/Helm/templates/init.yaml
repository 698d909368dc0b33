{{- /*
Empty pods never create a server, because their volumes may have been lost. These hooks therefore
initialise the volume of pod 0 at the first installation, which the kept ConfigMap tells from a later
one. Without a connection to Kubernetes that is unknown, and the administrator runs the command.
*/ -}}
{{- $name := include "warbler.name" . }}
{{- $isConnected := lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" }}
{{- if and .Release.IsInstall $isConnected (not .Values.restore.recoverySecret) (not (lookup "v1" "ConfigMap" .Release.Namespace $name)) }}
{{- if and (not .Values.backup.target) (ne .Values.serverName "localhost") }}
{{- fail "A new server needs a backup. Set backup.target to an rclone remote (NAME:PATH) or to /var/backups/warbler. To run without a backup, set it to none." }}
{{- end }}
{{- /* The hook has neither the configuration nor its files, so it omits the settings that it does not use. */}}
{{- $env := list }}
{{- $partitions := dig "partitions" "count" "" .Values.config }}
{{- range .Values.extraEnv }}
{{- if eq .name "WARBLER_PARTITIONS__COUNT" }}{{ $partitions = "" }}{{ end }}
{{- if or (not (regexMatch "^WARBLER_.*__" .name)) (regexMatch "^WARBLER_(PARTITIONS|TESTING)__" .name) }}
{{- $env = append $env . }}
{{- end }}
{{- end }}
{{- if not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name)) }}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  # The StatefulSet uses an existing claim of this name.
  name: data-{{ $name }}-0
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "warbler.selector" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install
    # The default policy would first delete a claim of the same name.
    helm.sh/hook-delete-policy: hook-failed
spec:
  {{- include "warbler.claim" . | nindent 2 }}
---
{{- end }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-init
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "warbler.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-install
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- include "warbler.podOptions" . | nindent 6 }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: init
          args:
            - --init
            - --set=data.directory=/var/lib/warbler/data
            - {{ printf "--set=server.name=%s" .Values.serverName | quote }}
            {{- with $partitions }}
            - --set=partitions.count={{ int . }}
            {{- end }}
          {{- include "warbler.image" . | nindent 10 }}
          {{- with $env }}
          env:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/warbler}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: data-{{ $name }}-0}
{{- end }}
