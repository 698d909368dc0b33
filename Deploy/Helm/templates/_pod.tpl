{{/*
The pod template. It must not depend on `replicas`, because scaling would then restart the pods.
*/}}
{{- define "warbler.pod" -}}
metadata:
  labels:
    {{- include "warbler.labels" . | nindent 4 }}
    {{- with .Values.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  annotations:
    checksum/settings: {{ include "warbler.settings" . | sha256sum | quote }}
    {{- with .Values.locations }}
    checksum/locations: {{ toJson . | sha256sum | quote }}
    {{- end }}
    {{- with .Values.podAnnotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- with include "warbler.serviceAccount" . }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  automountServiceAccountToken: false
  # Service links are environment variables that would begin with WARBLER_, like settings.
  enableServiceLinks: false
  # The time limit of the preStop hook.
  terminationGracePeriodSeconds: 3600
  {{- include "warbler.podOptions" . | nindent 2 }}
  affinity:
    {{- with .Values.affinity }}
    {{- toYaml . | nindent 4 }}
    {{- else }}
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        {{- range $key, $weight := dict "kubernetes.io/hostname" 100 "topology.kubernetes.io/zone" 50 }}
        - weight: {{ $weight }}
          podAffinityTerm:
            topologyKey: {{ $key }}
            labelSelector:
              matchLabels:
                {{- include "warbler.selector" $ | nindent 16 }}
        {{- end }}
    {{- end }}
  {{- if .Values.restore.recoverySecret }}
  initContainers:
    - name: restore
      # The marker lets the pod start again after the restore, unless the options have changed.
      command:
        - sh
        - -c
        - |
          marker=/var/lib/warbler/restored
          if [ ! -e "$marker" ]; then
            # As the first process of the container, the shell would ignore SIGTERM.
            trap 'exit 143' TERM
            "$@" &
            wait $! && printf '%s\n' "$*" >"$marker"
          elif read -r previous <"$marker"; [ "$previous" != "$*" ]; then
            echo "The volume data-$POD_NAME was restored with other options: $previous" >&2
            echo "Change restore.options back, or discard that data and restore again with:" \
              "kubectl delete pvc/data-$POD_NAME pod/$POD_NAME" >&2
            exit 78
          fi
        - restore
      args: {{ concat (list "warblerd" "--config" "/etc/warbler/warbler.yaml" "--restore" "/run/secrets/warbler-recovery/warbler-recovery.txt") .Values.restore.options | toJson }}
      {{- include "warbler.container" . | nindent 6 }}
        - {name: recovery, mountPath: /run/secrets/warbler-recovery, readOnly: true}
  {{- end }}
  containers:
    - name: warbler
      {{- $target := include "warbler.backupTarget" . }}
      {{- if $target }}
      command:
        - sh
        - -c
        - |
          case $POD_NAME in *-0) warbler-first-backup "$0" /var/lib/warbler/warbler-recovery.txt & ;; esac
          exec warblerd "$@"
        - {{ quote $target }}
      {{- end }}
      {{- if .Values.locations }}
      args: [--config, /etc/warbler/$(POD_NAME).yaml]
      {{- else if $target }}
      args: [--config, /etc/warbler/warbler.yaml]
      {{- end }}
      ports:
        - {name: client, containerPort: 8008}
        - {name: peer, containerPort: 8449}
        - {name: metrics, containerPort: 9008}
      # The probe succeeds as soon as the node responds, unless another version last ran on this volume.
      # In that case the node must first pass the health gate. Until then the pod is not ready, so it
      # receives no clients and the rolling update does not continue.
      startupProbe:
        exec:
          command:
            - sh
            - -ec
            - |
              warbler health >/dev/null || [ $? -eq 1 ]
              marker=/var/lib/warbler/checked-version version=$(warblerd --version)
              seconds=$(cat /etc/warbler/observe-seconds)
              if [ -s "$marker" ] && [ "$(cat "$marker")" != "$version" ] && [ "$seconds" -gt 0 ]; then
                warbler cluster check --observe "$seconds"
                warbler cluster can-stop --wait --no-lease
              fi
              printf '%s\n' "$version" >"$marker"
        periodSeconds: 2
        # Longer than the time limits of both commands and the longest observation.
        timeoutSeconds: 5000
        failureThreshold: 900
        terminationGracePeriodSeconds: 60
      # /livez succeeds while the node waits for seeds, replays its log or has no quorum. A restart
      # would help in none of these states.
      livenessProbe:
        httpGet: {path: /livez, port: metrics}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
        terminationGracePeriodSeconds: 60
      readinessProbe:
        httpGet: {path: /readyz, port: metrics}
        periodSeconds: 1
        timeoutSeconds: 2
        failureThreshold: 2
      lifecycle:
        # Proxies need a moment to stop sending requests to a terminating pod.
        # A rolling update ignores the PodDisruptionBudget, so the pod then waits for the stop lease.
        # It gives up if the quorum stays lost, or if an uninstallation has deleted the Service.
        preStop:
          exec:
            command:
              - sh
              - -c
              - |
                misses=0
                until sleep 5; warbler cluster can-stop --wait --timeout 10; do
                  misses=$((misses + 1))
                  warbler cluster status --quick | grep -Eq '^quorum +(yes|partial)' &&
                    getent hosts {{ include "warbler.name" . }}.{{ .Release.Namespace }}.svc && misses=0
                  [ "$misses" -lt 3 ] || exit 1
                done
      {{- include "warbler.container" . | nindent 6 }}
  volumes:
    # A mount with subPath would not receive changes to the list of seeds or to the join secret.
    - name: config
      configMap: {name: {{ include "warbler.name" . }}}
    - name: keys
      secret: {secretName: {{ include "warbler.secretName" . | quote }}, defaultMode: 0440}
    # In memory, so that a recovery file in this directory never reaches a disk.
    - name: run
      emptyDir: {medium: Memory, sizeLimit: 16Mi}
    - name: tmp
      emptyDir: {}
    {{- with .Values.backup.rcloneSecret }}
    - name: rclone
      secret: {secretName: {{ quote . }}, defaultMode: 0440}
    {{- end }}
    {{- with .Values.backup.existingClaim }}
    - name: backup
      persistentVolumeClaim: {claimName: {{ quote . }}}
    {{- end }}
    {{- with (.Values.mediaStore).existingClaim }}
    - name: media-store
      persistentVolumeClaim: {claimName: {{ quote . }}}
    {{- end }}
    {{- with .Values.restore.recoverySecret }}
    - name: recovery
      secret: {secretName: {{ quote . }}, defaultMode: 0440}
    {{- end }}
    {{- range $index, $secret := .Values.extraSecrets }}
    - name: secret-{{ $index }}
      secret: {secretName: {{ quote $secret }}, defaultMode: 0440}
    {{- end }}
    {{- with .Values.extraVolumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}

{{/* The image of a container, with its restrictions. */}}
{{- define "warbler.image" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
resources:
  {{- toYaml .Values.resources | nindent 2 }}
{{- end }}

{{/* The fields that the containers of a node share. It ends with the mounts, so that the caller can add one. */}}
{{- define "warbler.container" -}}
{{ include "warbler.image" . }}
env:
  - name: POD_NAME
    valueFrom:
      fieldRef: {fieldPath: metadata.name}
  - name: WARBLER_CLUSTER__ADVERTISE_ADDRESS
    value: $(POD_NAME).{{ include "warbler.peerDomain" . }}
  {{- if .Values.backup.rcloneSecret }}
  - name: RCLONE_CONFIG
    value: /run/secrets/warbler-rclone/rclone.conf
  {{- end }}
  {{- with .Values.extraEnv }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
volumeMounts:
  - {name: data, mountPath: /var/lib/warbler}
  - {name: config, mountPath: /etc/warbler, readOnly: true}
  - {name: keys, mountPath: /run/secrets/warbler-keys, readOnly: true}
  - {name: run, mountPath: /run/warbler}
  - {name: tmp, mountPath: /tmp}
  - {name: tmp, mountPath: /var/tmp}
  {{- if .Values.backup.rcloneSecret }}
  - {name: rclone, mountPath: /run/secrets/warbler-rclone, readOnly: true}
  {{- end }}
  {{- if .Values.backup.existingClaim }}
  - {name: backup, mountPath: /var/backups/warbler}
  {{- end }}
  {{- if (.Values.mediaStore).existingClaim }}
  - {name: media-store, mountPath: /srv/warbler-media}
  {{- end }}
  {{- range $index, $secret := .Values.extraSecrets }}
  - {name: secret-{{ $index }}, mountPath: /run/secrets/{{ $secret }}, readOnly: true}
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* The fields that the pods of the nodes and of Element Web share. */}}
{{- define "warbler.podOptions" -}}
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $key, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{- dict $key $value | toYaml | nindent 0 }}
{{- end }}
{{- end }}
{{- end }}
