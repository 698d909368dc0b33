{{- if .Values.ingress.enabled }}
{{- if not .Values.trustedProxies }}
{{- fail "ingress.enabled requires trustedProxies, because all users would otherwise share the rate limits of one address. Set it to the address ranges of the ingress controller's pods." }}
{{- end }}
{{- $host := (include "warbler.publicUrl" . | urlParse).hostname -}}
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
    - hosts: [{{ quote $host }}]
      {{- with .Values.ingress.tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: {{ include "warbler.name" . }}
                port: {name: client}
{{- end }}
