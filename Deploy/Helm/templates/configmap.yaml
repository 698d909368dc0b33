{{- include "warbler.checkChange" . }}
{{- $name := include "warbler.name" . }}
{{- if and .Values.locations (lt (len .Values.locations) (int .Values.replicas)) }}
{{- fail (printf "locations must have an entry for each of the %d replicas." (int .Values.replicas)) }}
{{- end }}
{{- $target := include "warbler.backupTarget" . }}
{{- if and (hasPrefix "/" $target) (not .Values.backup.existingClaim) (not .Values.extraVolumeMounts) }}
{{- fail "A directory in backup.target requires backup.existingClaim, which is mounted at /var/backups/warbler." }}
{{- else if and $target (not (hasPrefix "/" $target)) (not .Values.backup.rcloneSecret) (not .Values.extraEnv) }}
{{- fail "An rclone remote in backup.target requires backup.rcloneSecret." }}
{{- end }}
{{- $seeds := list }}
{{- range until (int .Values.replicas) }}
{{- $seeds = append $seeds (printf "%s-%d.%s" $name . (include "warbler.peerDomain" $)) }}
{{- end }}
{{- $settings := include "warbler.settings" . | fromYaml }}
{{- $_ := set $settings.cluster "seeds" $seeds -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "warbler.labels" . | nindent 4 }}
  annotations:
    # A later installation compares its values with those of the cluster in the kept volumes.
    helm.sh/resource-policy: keep
    checksum/pod: {{ include "warbler.pod" . | sha256sum | quote }}
data:
  # For the startup probe. With one node, there is no further pod to protect.
  observe-seconds: {{ if gt (int .Values.replicas) 1 }}{{ int .Values.upgrade.observeSeconds | quote }}{{ else }}"0"{{ end }}
  warbler.yaml: |
    {{- toYaml $settings | nindent 4 }}
  {{- range $index, $location := .Values.locations }}
  {{ $name }}-{{ $index }}.yaml: |
    {{- mergeOverwrite (deepCopy $settings) (dict "cluster" $location) | toYaml | nindent 4 }}
  {{- end }}
