{{- if not .Values.existingSecret }}
{{- $name := include "warbler.secretName" . }}
{{- /* With a connection to Kubernetes, even an empty list has fields. */}}
{{- if not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace "") }}
{{- fail "Cannot generate the root key without a connection to Kubernetes, because each run would replace the key. Create a Secret with the entries root.key and join.secret, and set existingSecret to its name." }}
{{- end }}
{{- if not (lookup "v1" "Secret" .Release.Namespace $name) }}
{{- if include "warbler.existingVolumes" . | int }}
{{- fail (printf "The volumes data-%s-N exist, but the Secret %s with their root key does not. Recreate the Secret from your copy, or set existingSecret." (include "warbler.name" .) $name) }}
{{- end -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "warbler.labels" . | nindent 4 }}
  annotations:
    # A hook is not part of the release, so no upgrade, rollback or uninstallation changes the keys.
    helm.sh/hook: pre-install,pre-upgrade
    # The default policy would first delete a Secret of the same name.
    helm.sh/hook-delete-policy: hook-failed
data:
  root.key: {{ randBytes 32 | b64enc | quote }}
  join.secret: {{ randBytes 32 | b64enc | quote }}
{{- end }}
{{- end }}
