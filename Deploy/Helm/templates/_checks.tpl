{{/*
Refuses a change that would stop the existing cluster. `helm template` cannot look up objects, so it
passes all of these checks.
*/}}
{{- define "warbler.checkChange" -}}
{{- $name := include "warbler.name" . -}}
{{- $volumes := include "warbler.existingVolumes" . | int -}}
{{- if and .Values.restore.recoverySecret (gt $volumes 1) -}}
{{- fail (printf "Cannot restore a backup, because the volumes data-%s-N of a cluster exist. Restore under another release name or in another namespace." $name) -}}
{{- end -}}
{{- $previous := lookup "v1" "ConfigMap" .Release.Namespace $name -}}
{{- if and $volumes $previous -}}
  {{- $settings := index $previous.data "warbler.yaml" | fromYaml -}}
  {{- if ne $settings.server.name .Values.serverName -}}
  {{- fail (printf "Cannot change serverName, because the volumes contain the data of %s." $settings.server.name) -}}
  {{- end -}}
  {{- $from := len $settings.cluster.seeds -}}
  {{- $to := int .Values.replicas -}}
  {{- $refusal := printf "Cannot reduce replicas from %d to %d, because the cluster would lose its quorum" $from $to -}}
  {{- if le (mul 2 $to) $from -}}
  {{- fail (printf "%s. More than half of the nodes must remain." $refusal) -}}
  {{- else if lt $to $from -}}
    {{- /* The remaining pods are a bare majority until the others have been removed. */ -}}
    {{- range until $to -}}
      {{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name .) -}}
      {{- $isReady := false -}}
      {{- range dig "status" "conditions" list $pod -}}
      {{- $isReady = or $isReady (and (eq .type "Ready") (eq .status "True")) -}}
      {{- end -}}
      {{- if or (not $isReady) (dig "metadata" "deletionTimestamp" "" $pod) -}}
      {{- fail (printf "%s: the pod %s-%d is not ready. Keep %d replicas until it is." $refusal $name . $from) -}}
      {{- end -}}
    {{- end -}}
    {{- if ne (dig "metadata" "annotations" "checksum/pod" "" $previous) (include "warbler.pod" . | sha256sum) -}}
    {{- fail (printf "%s while other changes restart the pods. Change replicas in a separate upgrade." $refusal) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}
