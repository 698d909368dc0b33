{{- if .Values.networkPolicy.enabled -}}
{{- if and .Values.trustedProxies (not .Values.networkPolicy.clientsFrom) -}}
{{- fail "trustedProxies requires networkPolicy.clientsFrom, because any pod in those ranges could otherwise forge client addresses. Set it to the pods of the proxy. If you restrict the client port in another way, set networkPolicy.enabled to false." -}}
{{- end -}}
{{- if and .Values.trustedProxies (ne .Values.service.type "ClusterIP") -}}
{{- fail "trustedProxies requires the service.type ClusterIP, because connections from outside can otherwise arrive from a trusted address and forge client addresses. If you restrict the client port in another way, set networkPolicy.enabled to false." -}}
{{- end -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "warbler.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "warbler.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "warbler.selector" . | nindent 6 }}
  # Outgoing connections stay open, because each mobile app chooses its own push gateway.
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 8008}]
      {{- with .Values.networkPolicy.clientsFrom }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{port: 8449}]
      from:
        - podSelector:
            matchLabels:
              {{- include "warbler.selector" . | nindent 14 }}
    - ports: [{port: 9008}]
      from:
        {{- .Values.networkPolicy.metricsFrom | default (list (dict "podSelector" dict)) | toYaml | nindent 8 }}
{{- end }}
