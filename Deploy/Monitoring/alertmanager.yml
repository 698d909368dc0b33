# An example Alertmanager configuration for Warbler's alerts. See `warbler guide Monitor#collect-metrics`.
#
# Replace the addresses, and delete the channel that you do not use. Do not deliver these alerts
# only through Warbler itself, because it cannot accept messages without a quorum.
route:
  receiver: administrators
  group_by: [job, alertname]
  group_wait: 30s
  group_interval: 5m
  repeat_interval: 12h

receivers:
  - name: administrators
    email_configs:
      - to: admins@example.org
        from: alertmanager@example.org
        smarthost: mail.example.org:587
        send_resolved: true
    webhook_configs:
      - url: https://alerts.example.org/warbler
        send_resolved: true

# An alert suppresses the alerts that are only its consequences.
inhibit_rules:
  - source_matchers: ['alertname = "WarblerQuorumLost"']
    target_matchers:
      - alertname =~ "Warbler(NodeNotReady|NoFailureTolerance|BackupNotRunning|HighErrorRate)"
    equal: [job]
  - source_matchers: ['alertname = "WarblerNodeDown"']
    target_matchers: ['alertname =~ "Warbler(PeerUnreachable|ReplicaLagging)"']
    equal: [job]
  - source_matchers: ['alertname = "WarblerDiskFull"']
    target_matchers: ['alertname =~ "Warbler(DiskSpaceLow|DiskFilling|NodeNotReady|NodeDegraded)"']
    equal: [job, instance]
  - source_matchers: ['alertname = "WarblerNodeDegraded"']
    target_matchers: ['alertname = "WarblerNodeNotReady"']
    equal: [job, instance]
