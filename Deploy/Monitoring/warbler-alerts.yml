# Prometheus alert rules for Warbler. `warbler guide Monitor` explains how to install them.
# This file is generated from AlertCatalogue.swift.
#
# Use one scrape job per cluster, with a name that starts with "warbler". The rules group the nodes
# of a cluster by the job label.
groups:
  - name: warbler-cluster
    rules:
      - alert: WarblerNodeDown
        expr: up{job=~"warbler.*"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} is down.
          runbook: warbler guide Runbook#warblernodedown

      - alert: WarblerNodeDegraded
        expr: max by (job, instance) (warbler_node_degraded) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} is degraded.
          runbook: warbler guide Runbook#warblernodedegraded

      - alert: WarblerQuorumLost
        expr: |
          count by (job) (up{job=~"warbler.*"})
          unless count by (job) (warbler_cluster_partitions_without_quorum == 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.job }} has lost its quorum.
          runbook: warbler guide Runbook#warblerquorumlost

      - alert: WarblerSplitBrain
        expr: warbler_split_brain == 1
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} has detected a split brain.
          runbook: warbler guide Runbook#warblersplitbrain

      - alert: WarblerClockSkew
        expr: abs(warbler_clock_skew_seconds) > 0.5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The clock of node {{ $labels.instance }} differs from the other clocks.
          runbook: warbler guide Runbook#warblerclockskew

      - alert: WarblerNodeNotReady
        expr: warbler_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} is running but not ready.
          runbook: warbler guide Runbook#warblernodenotready

      - alert: WarblerNoFailureTolerance
        expr: |
          max by (job) (warbler_cluster_failures_tolerated) == 0
          and max by (job) (warbler_cluster_nodes) >= 3
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} cannot tolerate a node failure.
          runbook: warbler guide Runbook#warblernofailuretolerance

      - alert: WarblerPeerUnreachable
        expr: warbler_peer_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} cannot reach node {{ $labels.peer }}.
          runbook: warbler guide Runbook#warblerpeerunreachable

      - alert: WarblerReplicaLagging
        expr: max by (job, peer) (warbler_peer_lag_entries) > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.peer }} lags behind the cluster.
          runbook: warbler guide Runbook#warblerreplicalagging

      - alert: WarblerFrequentLeaderChanges
        expr: |
          increase(warbler_leader_changes_total[15m])
          > 5 * count without (partition) (warbler_partition_term)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} sees frequent leader changes.
          runbook: warbler guide Runbook#warblerfrequentleaderchanges

      - alert: WarblerSurvivalGoalNotMet
        expr: max by (job) (warbler_placement_goal_met) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} does not meet its survival goal.
          runbook: warbler guide Runbook#warblersurvivalgoalnotmet

  - name: warbler-storage
    rules:
      - alert: WarblerDiskFilling
        expr: |
          predict_linear(warbler_disk_free_bytes[6h], 3 * 86400) < 0
          and warbler_disk_free_bytes / warbler_disk_size_bytes < 0.4
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The disk of node {{ $labels.instance }} will be full within three days.
          runbook: warbler guide Runbook#warblerdiskfilling

      - alert: WarblerDiskSpaceLow
        expr: warbler_disk_free_bytes / warbler_disk_size_bytes < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The disk of node {{ $labels.instance }} has less than 10 % free space.
          runbook: warbler guide Runbook#warblerdiskspacelow

      - alert: WarblerDiskFull
        expr: warbler_disk_state > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The disk of node {{ $labels.instance }} is full.
          runbook: warbler guide Runbook#warblerdiskfull

      - alert: WarblerSlowDisk
        expr: histogram_quantile(0.99, rate(warbler_log_sync_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The disk of node {{ $labels.instance }} is slow.
          runbook: warbler guide Runbook#warblerslowdisk

      - alert: WarblerPartitionUnavailable
        expr: warbler_partitions_unavailable > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} cannot serve some partitions.
          runbook: warbler guide Runbook#warblerpartitionunavailable

      - alert: WarblerReplicaDiverged
        expr: warbler_diverged_partitions > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} has a diverged replica.
          runbook: warbler guide Runbook#warblerreplicadiverged

      - alert: WarblerReplicaRepaired
        expr: increase(warbler_divergence_repairs_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} has replaced a diverged replica.
          runbook: warbler guide Runbook#warblerreplicarepaired

      - alert: WarblerRaftSnapshotFailed
        expr: warbler_raft_snapshot_failed_partitions > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} cannot take a Raft snapshot.
          runbook: warbler guide Runbook#warblerraftsnapshotfailed

      - alert: WarblerMediaFilesLost
        expr: max by (job) (warbler_media_lost_files) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} has lost media files.
          runbook: warbler guide Runbook#warblermediafileslost

      - alert: WarblerMediaStoreFailing
        expr: min by (job) (warbler_media_store_healthy) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.job }} cannot use its media store.
          runbook: warbler guide Runbook#warblermediastorefailing

      - alert: WarblerMediaStoreDamaged
        expr: max by (job) (warbler_media_store_damaged_files + increase(warbler_media_store_repairs_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} has found damage in its media store.
          runbook: warbler guide Runbook#warblermediastoredamaged

      - alert: WarblerMediaFilesMissing
        expr: warbler_media_missing_files > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} lacks some media files.
          runbook: warbler guide Runbook#warblermediafilesmissing

  - name: warbler-backups
    rules:
      - alert: WarblerBackupMissing
        expr: max by (job) (warbler_backup_targets) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} has no backup.
          runbook: warbler guide Runbook#warblerbackupmissing

      - alert: WarblerBackupStalled
        expr: |
          min by (job, target) (warbler_backup_healthy) == 0
          or max by (job, target) (warbler_backup_lag_seconds) > 300
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The backup to {{ $labels.target }} has stalled.
          runbook: warbler guide Runbook#warblerbackupstalled

      - alert: WarblerBackupFilesLagging
        expr: max by (job, target) (warbler_backup_file_lag_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The backup in {{ $labels.target }} lacks uploaded files.
          runbook: warbler guide Runbook#warblerbackupfileslagging

      - alert: WarblerBackupNotRunning
        expr: |
          max by (job) (warbler_backup_targets) > 0
          unless count by (job) (warbler_backup_healthy)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No node of cluster {{ $labels.job }} is running the backup.
          runbook: warbler guide Runbook#warblerbackupnotrunning

      - alert: WarblerBackupDamaged
        expr: max by (job, target) (warbler_backup_lost_objects) > 0
        labels: {severity: warning}
        annotations:
          summary: The backup in {{ $labels.target }} is damaged.
          runbook: warbler guide Runbook#warblerbackupdamaged

      - alert: WarblerRestoreDrillFailed
        expr: max by (job, target) (warbler_backup_drill_success) == 0
        labels: {severity: critical}
        annotations:
          summary: The restore drill of {{ $labels.target }} failed.
          runbook: warbler guide Runbook#warblerrestoredrillfailed

      - alert: WarblerRestoreDrillOverdue
        expr: |
          count by (job, target) (warbler_backup_healthy)
          unless time() - max by (job, target) (warbler_backup_drill_timestamp_seconds) < 15 * 86400
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: The backup in {{ $labels.target }} has had no recent restore drill.
          runbook: warbler guide Runbook#warblerrestoredrilloverdue

  - name: warbler-clients
    rules:
      - alert: WarblerIntegrationFailing
        expr: sum by (job) (increase(warbler_delivery_failures_total[10m])) > 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} cannot deliver events to an integration.
          runbook: warbler guide Runbook#warblerintegrationfailing

      - alert: WarblerConnectionsRefused
        expr: rate(warbler_http_connections_refused_total[5m]) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} refuses client connections.
          runbook: warbler guide Runbook#warblerconnectionsrefused

      - alert: WarblerHighErrorRate
        expr: |
          sum by (job, instance) (rate(warbler_http_requests_total{status=~"5..", route=~"/_matrix/.*"}[5m]))
          / sum by (job, instance) (rate(warbler_http_requests_total{route=~"/_matrix/.*"}[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: More than 5 % of the client requests to node {{ $labels.instance }} fail.
          runbook: warbler guide Runbook#warblerhigherrorrate

      - alert: WarblerSlowCommits
        expr: histogram_quantile(0.99, rate(warbler_commit_duration_seconds_bucket[5m])) > 2.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Writes through node {{ $labels.instance }} are slow.
          runbook: warbler guide Runbook#warblerslowcommits

      - alert: WarblerFileDescriptorsLow
        expr: process_open_fds{job=~"warbler.*"} / process_max_fds > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} is running out of file descriptors.
          runbook: warbler guide Runbook#warblerfiledescriptorslow

  - name: warbler-security
    rules:
      - alert: WarblerCertificateExpiring
        expr: warbler_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The TLS certificate of node {{ $labels.instance }} expires within 14 days.
          runbook: warbler guide Runbook#warblercertificateexpiring

      - alert: WarblerAuditLogDiverged
        expr: warbler_audit_divergent_nodes > 0
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.instance }} has found a diverged copy of the audit log.
          runbook: warbler guide Runbook#warblerauditlogdiverged

      - alert: WarblerManyLoginFailures
        expr: sum by (job) (rate(warbler_login_failures_total[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} rejects more than one login per second.
          runbook: warbler guide Runbook#warblermanyloginfailures

      - alert: WarblerAuditSyslogFailing
        expr: min by (job) (warbler_audit_syslog_healthy) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.job }} cannot forward its audit log to syslog.
          runbook: warbler guide Runbook#warblerauditsyslogfailing

      - alert: WarblerLogLinesDropped
        expr: increase(warbler_dropped_log_lines_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.instance }} is discarding log lines.
          runbook: warbler guide Runbook#warblerloglinesdropped
