# Unit tests of the alert rules. To run them: promtool test rules warbler-alerts.test.yml
#
# A series has one sample per minute. Each test checks the alert before, during and after a fault.
rule_files: [warbler-alerts.yml]
tests:
  - name: WarblerNodeDown fires and resolves
    interval: 1m
    input_series:
      - series: up{job="warbler", instance="a:9008"}
        values: 1x9 0x19 1x9
    alert_rule_test:
      - {alertname: WarblerNodeDown, eval_time: 9m}
      - alertname: WarblerNodeDown
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: Node a:9008 is down.
              runbook: warbler guide Runbook#warblernodedown
      - {alertname: WarblerNodeDown, eval_time: 39m}

  - name: WarblerNodeNotReady fires and resolves
    interval: 1m
    input_series:
      - series: warbler_ready{job="warbler", instance="a:9008"}
        values: 1x9 0x19 1x9
    alert_rule_test:
      - {alertname: WarblerNodeNotReady, eval_time: 9m}
      - alertname: WarblerNodeNotReady
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: Node a:9008 is running but not ready.
              runbook: warbler guide Runbook#warblernodenotready
      - {alertname: WarblerNodeNotReady, eval_time: 39m}

  - name: WarblerQuorumLost fires and resolves
    interval: 1m
    input_series:
      - series: up{job="warbler", instance="a:9008"}
        values: 1x39
      - series: up{job="warbler", instance="b:9008"}
        values: 1x39
      - series: warbler_cluster_partitions_without_quorum{job="warbler", instance="a:9008"}
        values: 0x9 4x19 0x9
      - series: warbler_cluster_partitions_without_quorum{job="warbler", instance="b:9008"}
        values: 4x39
    alert_rule_test:
      - {alertname: WarblerQuorumLost, eval_time: 9m}
      - alertname: WarblerQuorumLost
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: critical, job: warbler}
            exp_annotations:
              summary: Cluster warbler has lost its quorum.
              runbook: warbler guide Runbook#warblerquorumlost
      - {alertname: WarblerQuorumLost, eval_time: 39m}

  - name: WarblerQuorumLost fires when every node is down
    interval: 1m
    input_series:
      - series: up{job="warbler", instance="a:9008"}
        values: 1x9 0x19 1x9
      - series: warbler_cluster_partitions_without_quorum{job="warbler", instance="a:9008"}
        values: 0x9 stale _x19 0x9
    alert_rule_test:
      - {alertname: WarblerQuorumLost, eval_time: 9m}
      - alertname: WarblerQuorumLost
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: critical, job: warbler}
            exp_annotations:
              summary: Cluster warbler has lost its quorum.
              runbook: warbler guide Runbook#warblerquorumlost
      - {alertname: WarblerQuorumLost, eval_time: 39m}

  - name: WarblerNoFailureTolerance fires and resolves
    interval: 1m
    input_series:
      - series: warbler_cluster_failures_tolerated{job="warbler", instance="a:9008"}
        values: 0x39
      - series: warbler_cluster_nodes{job="warbler", instance="a:9008"}
        values: 2x9 3x19 2x9
    alert_rule_test:
      - {alertname: WarblerNoFailureTolerance, eval_time: 9m}
      - alertname: WarblerNoFailureTolerance
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler}
            exp_annotations:
              summary: Cluster warbler cannot tolerate a node failure.
              runbook: warbler guide Runbook#warblernofailuretolerance
      - {alertname: WarblerNoFailureTolerance, eval_time: 39m}

  - name: WarblerPeerUnreachable fires and resolves
    interval: 1m
    input_series:
      - series: warbler_peer_up{job="warbler", instance="a:9008", peer="b"}
        values: 1x9 0x19 1x9
    alert_rule_test:
      - {alertname: WarblerPeerUnreachable, eval_time: 9m}
      - alertname: WarblerPeerUnreachable
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008", peer: b}
            exp_annotations:
              summary: Node a:9008 cannot reach node b.
              runbook: warbler guide Runbook#warblerpeerunreachable
      - {alertname: WarblerPeerUnreachable, eval_time: 39m}

  - name: WarblerReplicaLagging fires and resolves
    interval: 1m
    input_series:
      - series: warbler_peer_lag_entries{job="warbler", instance="a:9008", peer="b"}
        values: 10000x9 10001x19 10000x9
    alert_rule_test:
      - {alertname: WarblerReplicaLagging, eval_time: 9m}
      - alertname: WarblerReplicaLagging
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, peer: b}
            exp_annotations:
              summary: Node b lags behind the cluster.
              runbook: warbler guide Runbook#warblerreplicalagging
      - {alertname: WarblerReplicaLagging, eval_time: 39m}

  - name: WarblerFrequentLeaderChanges fires and resolves
    interval: 1m
    input_series:
      - series: warbler_leader_changes_total{job="warbler", instance="a:9008"}
        values: 0+0.5x19 10+2x39 88x29
      - series: warbler_partition_term{job="warbler", instance="a:9008", partition="0"}
        values: 1x89
      - series: warbler_partition_term{job="warbler", instance="a:9008", partition="1"}
        values: 1x89
    alert_rule_test:
      - {alertname: WarblerFrequentLeaderChanges, eval_time: 19m}
      - alertname: WarblerFrequentLeaderChanges
        eval_time: 59m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: Node a:9008 sees frequent leader changes.
              runbook: warbler guide Runbook#warblerfrequentleaderchanges
      - {alertname: WarblerFrequentLeaderChanges, eval_time: 89m}

  - name: WarblerSurvivalGoalNotMet fires and resolves
    interval: 1m
    input_series:
      - series: warbler_placement_goal_met{job="warbler", instance="a:9008"}
        values: 1x9 0x19 1x9
    alert_rule_test:
      - {alertname: WarblerSurvivalGoalNotMet, eval_time: 9m}
      - alertname: WarblerSurvivalGoalNotMet
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler}
            exp_annotations:
              summary: Cluster warbler does not meet its survival goal.
              runbook: warbler guide Runbook#warblersurvivalgoalnotmet
      - {alertname: WarblerSurvivalGoalNotMet, eval_time: 39m}

  - name: WarblerSplitBrain fires and resolves
    interval: 1m
    input_series:
      - series: warbler_split_brain{job="warbler", instance="a:9008"}
        values: 0x9 1x19 0x9
    alert_rule_test:
      - {alertname: WarblerSplitBrain, eval_time: 9m}
      - alertname: WarblerSplitBrain
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: critical, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: Node a:9008 has detected a split brain.
              runbook: warbler guide Runbook#warblersplitbrain
      - {alertname: WarblerSplitBrain, eval_time: 39m}

  - name: WarblerClockSkew fires and resolves
    interval: 1m
    input_series:
      - series: warbler_clock_skew_seconds{job="warbler", instance="a:9008"}
        values: 0.4x9 -0.6x19 0.4x9
    alert_rule_test:
      - {alertname: WarblerClockSkew, eval_time: 9m}
      - alertname: WarblerClockSkew
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: The clock of node a:9008 differs from the other clocks.
              runbook: warbler guide Runbook#warblerclockskew
      - {alertname: WarblerClockSkew, eval_time: 39m}

  - name: WarblerDiskFilling fires and resolves
    interval: 1m
    input_series:
      - series: warbler_disk_free_bytes{job="warbler", instance="a:9008"}
        values: 390x59 390-1x119 900x9
      - series: warbler_disk_size_bytes{job="warbler", instance="a:9008"}
        values: 1000x189
    alert_rule_test:
      - {alertname: WarblerDiskFilling, eval_time: 59m}
      - alertname: WarblerDiskFilling
        eval_time: 179m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: The disk of node a:9008 will be full within three days.
              runbook: warbler guide Runbook#warblerdiskfilling
      - {alertname: WarblerDiskFilling, eval_time: 189m}

  - name: WarblerDiskSpaceLow fires and resolves
    interval: 1m
    input_series:
      - series: warbler_disk_free_bytes{job="warbler", instance="a:9008"}
        values: 100x9 99x19 100x9
      - series: warbler_disk_size_bytes{job="warbler", instance="a:9008"}
        values: 1000x39
    alert_rule_test:
      - {alertname: WarblerDiskSpaceLow, eval_time: 9m}
      - alertname: WarblerDiskSpaceLow
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: The disk of node a:9008 has less than 10 % free space.
              runbook: warbler guide Runbook#warblerdiskspacelow
      - {alertname: WarblerDiskSpaceLow, eval_time: 39m}

  - name: WarblerDiskFull fires and resolves
    interval: 1m
    input_series:
      - series: warbler_disk_state{job="warbler", instance="a:9008"}
        values: 0x9 1x19 0x9
    alert_rule_test:
      - {alertname: WarblerDiskFull, eval_time: 9m}
      - alertname: WarblerDiskFull
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: critical, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: The disk of node a:9008 is full.
              runbook: warbler guide Runbook#warblerdiskfull
      - {alertname: WarblerDiskFull, eval_time: 39m}

  - name: WarblerSlowDisk fires and resolves
    interval: 1m
    input_series:
      - series: warbler_log_sync_duration_seconds_bucket{job="warbler", instance="a:9008", le="0.5"}
        values: 0+100x9 900x29 1000+100x19
      - series: warbler_log_sync_duration_seconds_bucket{job="warbler", instance="a:9008", le="1"}
        values: 0+100x59
      - series: warbler_log_sync_duration_seconds_bucket{job="warbler", instance="a:9008", le="+Inf"}
        values: 0+100x59
    alert_rule_test:
      - {alertname: WarblerSlowDisk, eval_time: 9m}
      - alertname: WarblerSlowDisk
        eval_time: 39m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: The disk of node a:9008 is slow.
              runbook: warbler guide Runbook#warblerslowdisk
      - {alertname: WarblerSlowDisk, eval_time: 59m}

  - name: WarblerConnectionsRefused fires and resolves
    interval: 1m
    input_series:
      - series: warbler_http_connections_refused_total{job="warbler", instance="a:9008"}
        values: 0x9 1+1x19 20x9
    alert_rule_test:
      - {alertname: WarblerConnectionsRefused, eval_time: 9m}
      - alertname: WarblerConnectionsRefused
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: Node a:9008 refuses client connections.
              runbook: warbler guide Runbook#warblerconnectionsrefused
      - {alertname: WarblerConnectionsRefused, eval_time: 39m}

  - name: WarblerPartitionUnavailable fires and resolves
    interval: 1m
    input_series:
      - series: warbler_partitions_unavailable{job="warbler", instance="a:9008"}
        values: 0x9 1x19 0x9
    alert_rule_test:
      - {alertname: WarblerPartitionUnavailable, eval_time: 9m}
      - alertname: WarblerPartitionUnavailable
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: critical, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: Node a:9008 cannot serve some partitions.
              runbook: warbler guide Runbook#warblerpartitionunavailable
      - {alertname: WarblerPartitionUnavailable, eval_time: 39m}

  - name: WarblerRaftSnapshotFailed fires and resolves
    interval: 1m
    input_series:
      - series: warbler_raft_snapshot_failed_partitions{job="warbler", instance="a:9008"}
        values: 0x9 1x19 0x9
    alert_rule_test:
      - {alertname: WarblerRaftSnapshotFailed, eval_time: 9m}
      - alertname: WarblerRaftSnapshotFailed
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: Node a:9008 cannot take a Raft snapshot.
              runbook: warbler guide Runbook#warblerraftsnapshotfailed
      - {alertname: WarblerRaftSnapshotFailed, eval_time: 39m}

  - name: WarblerMediaFilesMissing fires and resolves
    interval: 1m
    input_series:
      - series: warbler_media_missing_files{job="warbler", instance="a:9008"}
        values: 0x9 1x69 0x9
    alert_rule_test:
      - {alertname: WarblerMediaFilesMissing, eval_time: 9m}
      - alertname: WarblerMediaFilesMissing
        eval_time: 79m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: Node a:9008 lacks some media files.
              runbook: warbler guide Runbook#warblermediafilesmissing
      - {alertname: WarblerMediaFilesMissing, eval_time: 89m}

  - name: WarblerMediaFilesLost fires and resolves
    interval: 1m
    input_series:
      - series: warbler_media_lost_files{job="warbler", instance="a:9008"}
        values: 0x9 1x19 0x9
    alert_rule_test:
      - {alertname: WarblerMediaFilesLost, eval_time: 9m}
      - alertname: WarblerMediaFilesLost
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler}
            exp_annotations:
              summary: Cluster warbler has lost media files.
              runbook: warbler guide Runbook#warblermediafileslost
      - {alertname: WarblerMediaFilesLost, eval_time: 39m}

  - name: WarblerMediaStoreFailing fires and resolves
    interval: 1m
    input_series:
      - series: warbler_media_store_healthy{job="warbler", instance="a:9008"}
        values: 1x9 0x19 1x9
    alert_rule_test:
      - {alertname: WarblerMediaStoreFailing, eval_time: 9m}
      - alertname: WarblerMediaStoreFailing
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: critical, job: warbler}
            exp_annotations:
              summary: Cluster warbler cannot use its media store.
              runbook: warbler guide Runbook#warblermediastorefailing
      - {alertname: WarblerMediaStoreFailing, eval_time: 39m}

  - name: WarblerMediaStoreDamaged fires and resolves
    interval: 1m
    input_series:
      - series: warbler_media_store_damaged_files{job="warbler", instance="a:9008"}
        values: 0x9 1x19 0x9
      - series: warbler_media_store_repairs_total{job="warbler", instance="a:9008"}
        values: 0x39
    alert_rule_test:
      - {alertname: WarblerMediaStoreDamaged, eval_time: 9m}
      - alertname: WarblerMediaStoreDamaged
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler}
            exp_annotations:
              summary: Cluster warbler has found damage in its media store.
              runbook: warbler guide Runbook#warblermediastoredamaged
      - {alertname: WarblerMediaStoreDamaged, eval_time: 39m}

  - name: WarblerMediaStoreDamaged reports a repair between two scrapes
    interval: 1m
    input_series:
      - series: warbler_media_store_damaged_files{job="warbler", instance="a:9008"}
        values: 0x39
      - series: warbler_media_store_repairs_total{job="warbler", instance="a:9008"}
        values: 0x9 1x29
    alert_rule_test:
      - {alertname: WarblerMediaStoreDamaged, eval_time: 9m}
      - alertname: WarblerMediaStoreDamaged
        eval_time: 12m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler}
            exp_annotations:
              summary: Cluster warbler has found damage in its media store.
              runbook: warbler guide Runbook#warblermediastoredamaged
      - {alertname: WarblerMediaStoreDamaged, eval_time: 39m}

  - name: WarblerBackupMissing fires and resolves
    interval: 1m
    input_series:
      - series: warbler_backup_targets{job="warbler", instance="a:9008"}
        values: 1x9 0x19 1x9
    alert_rule_test:
      - {alertname: WarblerBackupMissing, eval_time: 9m}
      - alertname: WarblerBackupMissing
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler}
            exp_annotations:
              summary: Cluster warbler has no backup.
              runbook: warbler guide Runbook#warblerbackupmissing
      - {alertname: WarblerBackupMissing, eval_time: 39m}

  - name: WarblerBackupStalled fires and resolves
    interval: 1m
    input_series:
      - series: warbler_backup_healthy{job="warbler", instance="a:9008", target="/backup"}
        values: 1x9 0x19 1x9
      - series: warbler_backup_lag_seconds{job="warbler", instance="a:9008", target="/backup"}
        values: 0x39
    alert_rule_test:
      - {alertname: WarblerBackupStalled, eval_time: 9m}
      - alertname: WarblerBackupStalled
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: critical, job: warbler, target: /backup}
            exp_annotations:
              summary: The backup to /backup has stalled.
              runbook: warbler guide Runbook#warblerbackupstalled
      - {alertname: WarblerBackupStalled, eval_time: 39m}

  - name: WarblerBackupStalled fires when the target hangs without an error
    interval: 1m
    input_series:
      - series: warbler_backup_healthy{job="warbler", instance="a:9008", target="/backup"}
        values: 1x39
      - series: warbler_backup_lag_seconds{job="warbler", instance="a:9008", target="/backup"}
        values: 300x9 301x19 300x9
    alert_rule_test:
      - {alertname: WarblerBackupStalled, eval_time: 9m}
      - alertname: WarblerBackupStalled
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: critical, job: warbler, target: /backup}
            exp_annotations:
              summary: The backup to /backup has stalled.
              runbook: warbler guide Runbook#warblerbackupstalled
      - {alertname: WarblerBackupStalled, eval_time: 39m}

  - name: WarblerBackupStalled fires although another node has just taken over the backup
    interval: 1m
    input_series:
      - series: warbler_backup_healthy{job="warbler", instance="a:9008", target="/backup"}
        values: 1x9 0x17 stale
      - series: warbler_backup_healthy{job="warbler", instance="b:9008", target="/backup"}
        values: _x28 0x1 1x9
    alert_rule_test:
      - {alertname: WarblerBackupStalled, eval_time: 9m}
      - alertname: WarblerBackupStalled
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: critical, job: warbler, target: /backup}
            exp_annotations:
              summary: The backup to /backup has stalled.
              runbook: warbler guide Runbook#warblerbackupstalled
      - {alertname: WarblerBackupStalled, eval_time: 39m}

  - name: WarblerBackupNotRunning fires and resolves
    interval: 1m
    input_series:
      - series: warbler_backup_targets{job="warbler", instance="a:9008"}
        values: 1x39
      - series: warbler_backup_healthy{job="warbler", instance="a:9008", target="/backup"}
        values: 1x9 stale _x19 1x9
    alert_rule_test:
      - {alertname: WarblerBackupNotRunning, eval_time: 9m}
      - alertname: WarblerBackupNotRunning
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: critical, job: warbler}
            exp_annotations:
              summary: No node of cluster warbler is running the backup.
              runbook: warbler guide Runbook#warblerbackupnotrunning
      - {alertname: WarblerBackupNotRunning, eval_time: 39m}

  - name: WarblerBackupFilesLagging fires and resolves
    interval: 1m
    input_series:
      - series: warbler_backup_file_lag_seconds{job="warbler", instance="a:9008", target="/backup"}
        values: 3600x9 3601x19 0x9
    alert_rule_test:
      - {alertname: WarblerBackupFilesLagging, eval_time: 9m}
      - alertname: WarblerBackupFilesLagging
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, target: /backup}
            exp_annotations:
              summary: The backup in /backup lacks uploaded files.
              runbook: warbler guide Runbook#warblerbackupfileslagging
      - {alertname: WarblerBackupFilesLagging, eval_time: 39m}

  - name: WarblerBackupDamaged fires and resolves
    interval: 1m
    input_series:
      - series: warbler_backup_lost_objects{job="warbler", instance="a:9008", target="/backup"}
        values: 0x9 1x19 0x9
    alert_rule_test:
      - {alertname: WarblerBackupDamaged, eval_time: 9m}
      - alertname: WarblerBackupDamaged
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, target: /backup}
            exp_annotations:
              summary: The backup in /backup is damaged.
              runbook: warbler guide Runbook#warblerbackupdamaged
      - {alertname: WarblerBackupDamaged, eval_time: 39m}

  - name: WarblerRestoreDrillFailed fires and resolves
    interval: 1m
    input_series:
      - series: warbler_backup_drill_success{job="warbler", instance="a:9008", target="/backup"}
        values: 1x9 0x19 1x9
    alert_rule_test:
      - {alertname: WarblerRestoreDrillFailed, eval_time: 9m}
      - alertname: WarblerRestoreDrillFailed
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: critical, job: warbler, target: /backup}
            exp_annotations:
              summary: The restore drill of /backup failed.
              runbook: warbler guide Runbook#warblerrestoredrillfailed
      - {alertname: WarblerRestoreDrillFailed, eval_time: 39m}

  - name: WarblerRestoreDrillOverdue fires and resolves
    interval: 1m
    input_series:
      - series: warbler_backup_healthy{job="warbler", instance="a:9008", target="/backup"}
        values: 1x389
      - series: warbler_backup_drill_timestamp_seconds{job="warbler", instance="a:9008", target="/backup"}
        values: 0x9 -1296000x369 22000x9
    alert_rule_test:
      - {alertname: WarblerRestoreDrillOverdue, eval_time: 9m}
      - alertname: WarblerRestoreDrillOverdue
        eval_time: 379m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, target: /backup}
            exp_annotations:
              summary: The backup in /backup has had no recent restore drill.
              runbook: warbler guide Runbook#warblerrestoredrilloverdue
      - {alertname: WarblerRestoreDrillOverdue, eval_time: 389m}

  - name: WarblerRestoreDrillOverdue fires when no drill has ever run
    interval: 1m
    input_series:
      - series: warbler_backup_healthy{job="warbler", instance="a:9008", target="/backup"}
        values: 1x389
      - series: warbler_backup_drill_timestamp_seconds{job="warbler", instance="a:9008", target="/backup"}
        values: _x380 22000x9
    alert_rule_test:
      - {alertname: WarblerRestoreDrillOverdue, eval_time: 9m}
      - alertname: WarblerRestoreDrillOverdue
        eval_time: 379m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, target: /backup}
            exp_annotations:
              summary: The backup in /backup has had no recent restore drill.
              runbook: warbler guide Runbook#warblerrestoredrilloverdue
      - {alertname: WarblerRestoreDrillOverdue, eval_time: 389m}

  - name: WarblerHighErrorRate fires and resolves
    interval: 1m
    input_series:
      - series: warbler_http_requests_total{job="warbler", instance="a:9008", route="/_matrix/client/v3/sync", status="200"}
        values: 0+100x59
      - series: warbler_http_requests_total{job="warbler", instance="a:9008", route="/_matrix/client/v3/sync", status="503"}
        values: 0+5x9 55+10x29 350+5x19
      - series: warbler_http_requests_total{job="warbler", instance="a:9008", route="/readyz", status="503"}
        values: 0+100x59
    alert_rule_test:
      - {alertname: WarblerHighErrorRate, eval_time: 9m}
      - alertname: WarblerHighErrorRate
        eval_time: 39m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: More than 5 % of the client requests to node a:9008 fail.
              runbook: warbler guide Runbook#warblerhigherrorrate
      - {alertname: WarblerHighErrorRate, eval_time: 59m}

  - name: WarblerSlowCommits fires and resolves
    interval: 1m
    input_series:
      - series: warbler_commit_duration_seconds_bucket{job="warbler", instance="a:9008", le="2.5"}
        values: 0+100x9 900x29 1000+100x19
      - series: warbler_commit_duration_seconds_bucket{job="warbler", instance="a:9008", le="5"}
        values: 0+100x59
      - series: warbler_commit_duration_seconds_bucket{job="warbler", instance="a:9008", le="+Inf"}
        values: 0+100x59
    alert_rule_test:
      - {alertname: WarblerSlowCommits, eval_time: 9m}
      - alertname: WarblerSlowCommits
        eval_time: 39m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: Writes through node a:9008 are slow.
              runbook: warbler guide Runbook#warblerslowcommits
      - {alertname: WarblerSlowCommits, eval_time: 59m}

  - name: WarblerFileDescriptorsLow fires and resolves
    interval: 1m
    input_series:
      - series: process_open_fds{job="warbler", instance="a:9008"}
        values: 800x9 801x19 800x9
      - series: process_max_fds{job="warbler", instance="a:9008"}
        values: 1000x39
    alert_rule_test:
      - {alertname: WarblerFileDescriptorsLow, eval_time: 9m}
      - alertname: WarblerFileDescriptorsLow
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: Node a:9008 is running out of file descriptors.
              runbook: warbler guide Runbook#warblerfiledescriptorslow
      - {alertname: WarblerFileDescriptorsLow, eval_time: 39m}

  - name: WarblerIntegrationFailing ignores a short outage, and fires and resolves across a leader change
    interval: 1m
    input_series:
      - series: warbler_delivery_failures_total{job="warbler", instance="a:9008"}
        values: 0x4 3x24 4+1x9 13x39
      - series: warbler_delivery_failures_total{job="warbler", instance="b:9008"}
        values: 0x39 1+1x19 20x19
    alert_rule_test:
      - {alertname: WarblerIntegrationFailing, eval_time: 26m}
      - alertname: WarblerIntegrationFailing
        eval_time: 55m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler}
            exp_annotations:
              summary: Cluster warbler cannot deliver events to an integration.
              runbook: warbler guide Runbook#warblerintegrationfailing
      - {alertname: WarblerIntegrationFailing, eval_time: 75m}

  - name: WarblerCertificateExpiring fires and resolves
    interval: 1m
    input_series:
      - series: warbler_certificate_expiry_timestamp_seconds{job="warbler", instance="a:9008"}
        values: 1300000x9 1200000x19 1300000x9
    alert_rule_test:
      - {alertname: WarblerCertificateExpiring, eval_time: 9m}
      - alertname: WarblerCertificateExpiring
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: The TLS certificate of node a:9008 expires within 14 days.
              runbook: warbler guide Runbook#warblercertificateexpiring
      - {alertname: WarblerCertificateExpiring, eval_time: 39m}

  - name: WarblerManyLoginFailures fires and resolves
    interval: 1m
    input_series:
      - series: warbler_login_failures_total{job="warbler", instance="a:9008"}
        values: 0+50x9 520+70x29 2600+50x19
    alert_rule_test:
      - {alertname: WarblerManyLoginFailures, eval_time: 9m}
      - alertname: WarblerManyLoginFailures
        eval_time: 39m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler}
            exp_annotations:
              summary: Cluster warbler rejects more than one login per second.
              runbook: warbler guide Runbook#warblermanyloginfailures
      - {alertname: WarblerManyLoginFailures, eval_time: 59m}

  - name: WarblerAuditLogDiverged fires and resolves
    interval: 1m
    input_series:
      - series: warbler_audit_divergent_nodes{job="warbler", instance="a:9008"}
        values: 0x9 1x19 0x9
    alert_rule_test:
      - {alertname: WarblerAuditLogDiverged, eval_time: 9m}
      - alertname: WarblerAuditLogDiverged
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: critical, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: Node a:9008 has found a diverged copy of the audit log.
              runbook: warbler guide Runbook#warblerauditlogdiverged
      - {alertname: WarblerAuditLogDiverged, eval_time: 39m}

  - name: WarblerAuditSyslogFailing fires and resolves
    interval: 1m
    input_series:
      - series: warbler_audit_syslog_healthy{job="warbler", instance="a:9008"}
        values: 1x9 0x19 1x9
    alert_rule_test:
      - {alertname: WarblerAuditSyslogFailing, eval_time: 9m}
      - alertname: WarblerAuditSyslogFailing
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler}
            exp_annotations:
              summary: Cluster warbler cannot forward its audit log to syslog.
              runbook: warbler guide Runbook#warblerauditsyslogfailing
      - {alertname: WarblerAuditSyslogFailing, eval_time: 39m}

  - name: WarblerLogLinesDropped fires and resolves
    interval: 1m
    input_series:
      - series: warbler_dropped_log_lines_total{job="warbler", instance="a:9008"}
        values: 0x9 0+1x9 9x29
    alert_rule_test:
      - {alertname: WarblerLogLinesDropped, eval_time: 9m}
      - alertname: WarblerLogLinesDropped
        eval_time: 19m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: Node a:9008 is discarding log lines.
              runbook: warbler guide Runbook#warblerloglinesdropped
      - {alertname: WarblerLogLinesDropped, eval_time: 39m}

  - name: WarblerNodeDegraded fires and resolves
    interval: 1m
    input_series:
      - series: warbler_node_degraded{job="warbler", instance="a:9008", reason="slow_disk"}
        values: 0x9 1x19 0x9
    alert_rule_test:
      - {alertname: WarblerNodeDegraded, eval_time: 9m}
      - alertname: WarblerNodeDegraded
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: Node a:9008 is degraded.
              runbook: warbler guide Runbook#warblernodedegraded
      - {alertname: WarblerNodeDegraded, eval_time: 39m}

  - name: WarblerReplicaDiverged fires and resolves
    interval: 1m
    input_series:
      - series: warbler_diverged_partitions{job="warbler", instance="a:9008"}
        values: 0x9 1x19 0x9
    alert_rule_test:
      - {alertname: WarblerReplicaDiverged, eval_time: 9m}
      - alertname: WarblerReplicaDiverged
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: critical, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: Node a:9008 has a diverged replica.
              runbook: warbler guide Runbook#warblerreplicadiverged
      - {alertname: WarblerReplicaDiverged, eval_time: 39m}

  - name: WarblerReplicaRepaired fires and resolves
    interval: 1m
    input_series:
      - series: warbler_divergence_repairs_total{job="warbler", instance="a:9008"}
        values: 0x9 1x69
    alert_rule_test:
      - {alertname: WarblerReplicaRepaired, eval_time: 9m}
      - alertname: WarblerReplicaRepaired
        eval_time: 29m
        exp_alerts:
          - exp_labels: {severity: warning, job: warbler, instance: "a:9008"}
            exp_annotations:
              summary: Node a:9008 has replaced a diverged replica.
              runbook: warbler guide Runbook#warblerreplicarepaired
      - {alertname: WarblerReplicaRepaired, eval_time: 79m}
