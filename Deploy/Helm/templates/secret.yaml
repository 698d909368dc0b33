{{- if not .Values.existingSecret }}
{{- $name := include "warbler.secretName" . }}
{{- /* With a connection to Kubernetes, even an empty list has fields. */}}
{{- if not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "") }}
{{- fail "Cannot generate the root key without a connection to Kubernetes, because each run would replace the key. Create a Secret with the entries root.key and join.secret, and set existingSecret to its name." }}
{{- end }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace $name).data }}
{{- if not $data }}
{{- if include "warbler.existingVolumes" . | int }}
{{- fail (printf "The volumes data-%s-N exist, but the Secret %s with their root key does not. Recreate the Secret from your copy, or set existingSecret." (include "warbler.name" .) $name) }}
{{- end }}
{{- $data = dict "root.key" (randBytes 32 | b64enc) "join.secret" (randBytes 32 | b64enc) }}
{{- end -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "warbler.labels" . | nindent 4 }}
  annotations:
    # The volumes outlive the release, and cannot be decrypted without the root key.
    helm.sh/resource-policy: keep
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}
