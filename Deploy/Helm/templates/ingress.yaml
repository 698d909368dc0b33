{{- if .Values.ingress.enabled }}
{{- if not .Values.trustedProxies }}
{{- fail "ingress.enabled requires trustedProxies, because all users would otherwise share the rate limits of one address. Set it to the address ranges of the ingress controller's pods." }}
{{- end }}
{{- $services := dict (include "warbler.publicUrl" . | urlParse).hostname (include "warbler.name" .) }}
{{- with .Values.element.url }}
{{- $_ := set $services (urlParse .).hostname (print (include "warbler.name" $) "-element") }}
{{- end -}}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "warbler.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "warbler.labels" . | nindent 4 }}
  {{- with .Values.ingress.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - hosts: {{ keys $services | sortAlpha | toJson }}
      {{- with .Values.ingress.tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    {{- range $host, $service := $services }}
    - host: {{ quote $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ $service }}
                port: {name: client}
    {{- end }}
{{- end }}
