{{- if .Values.element.url }}
{{- if eq (urlParse .Values.element.url).hostname (include "warbler.publicUrl" . | lower | urlParse).hostname }}
{{- fail "element.url needs a host name of its own, because the client must not share the cookies of the login pages." }}
{{- end }}
{{- $name := print (include "warbler.name" .) "-element" }}
{{- /* The labels of the nodes would give these pods their traffic and access to the cluster port. */}}
{{- $labels := dict "app.kubernetes.io/name" "element-web" "app.kubernetes.io/instance" .Release.Name | toJson -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ $labels }}
spec:
  replicas: {{ min 2 (int .Values.replicas) }}
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
    spec:
      automountServiceAccountToken: false
      {{- include "warbler.podOptions" . | nindent 6 }}
      containers:
        - name: element
          image: {{ quote .Values.element.image }}
          command:
            - sh
            - -c
            - |
              {{- .Files.Get "files/element.sh" | trim | nindent 14 }}
          env:
            - {name: SERVER_NAME, value: {{ quote .Values.serverName }}}
            - {name: PUBLIC_URL, value: {{ include "warbler.publicUrl" . | quote }}}
          ports:
            - {name: client, containerPort: 8080}
          readinessProbe:
            httpGet: {path: /, port: client}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: tmp
          emptyDir: {}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{ $labels }}
spec:
  selector: {{ $labels }}
  ports:
    - {name: client, port: 8080, targetPort: client, appProtocol: http}
{{- end }}
