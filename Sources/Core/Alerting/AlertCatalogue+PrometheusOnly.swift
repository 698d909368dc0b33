// swift-format-ignore
extension PrometheusRule {
    /// The conditions that only Prometheus evaluates. None of them may be critical.
    package static let withoutBuiltInAlert: [PrometheusRule] = [
        PrometheusRule(
            "WarblerNodeNotReady", .warning, in: .cluster, minutes: 5,
            runbook: Runbook.nodeNotReady,
            expression: "warbler_ready == 0",
            summary: "Node {{ $labels.instance }} is running but not ready."
        ),
        PrometheusRule(
            "WarblerNoFailureTolerance", .warning, in: .cluster, minutes: 15,
            runbook: Runbook.noFailureTolerance,
            expression: """
                max by (job) (warbler_cluster_failures_tolerated) == 0
                and max by (job) (warbler_cluster_nodes) >= 3
                """,
            summary: "Cluster {{ $labels.job }} cannot tolerate a node failure."
        ),
        PrometheusRule(
            "WarblerPeerUnreachable", .warning, in: .cluster, minutes: 5,
            runbook: Runbook.peerUnreachable,
            expression: "warbler_peer_up == 0",
            summary: "Node {{ $labels.instance }} cannot reach node {{ $labels.peer }}."
        ),
        PrometheusRule(
            "WarblerReplicaLagging", .warning, in: .cluster, minutes: 10,
            runbook: Runbook.replicaLagging,
            expression: "max by (job, peer) (warbler_peer_lag_entries) > 10000",
            summary: "Node {{ $labels.peer }} lags behind the cluster."
        ),
        PrometheusRule(
            "WarblerFrequentLeaderChanges", .warning, in: .cluster, minutes: 15,
            runbook: Runbook.frequentLeaderChanges,
            expression: """
                increase(warbler_leader_changes_total[15m])
                > 5 * count without (partition) (warbler_partition_term)
                """,
            summary: "Node {{ $labels.instance }} sees frequent leader changes."
        ),
        PrometheusRule(
            "WarblerSurvivalGoalNotMet", .warning, in: .cluster, minutes: 15,
            runbook: Runbook.survivalGoalNotMet,
            expression: "max by (job) (warbler_placement_goal_met) == 0",
            summary: "Cluster {{ $labels.job }} does not meet its survival goal."
        ),
        PrometheusRule(
            "WarblerMediaFilesMissing", .warning, in: .storage, minutes: 60,
            runbook: Runbook.mediaFilesMissing,
            expression: "warbler_media_missing_files > 0",
            summary: "Node {{ $labels.instance }} lacks some media files."
        ),
        PrometheusRule(
            "WarblerHighErrorRate", .warning, in: .clients, minutes: 10,
            runbook: Runbook.highErrorRate,
            expression: """
                sum by (job, instance) (rate(warbler_http_requests_total{status=~"5..", \
                route=~"/_matrix/.*"}[5m]))
                / sum by (job, instance) \
                (rate(warbler_http_requests_total{route=~"/_matrix/.*"}[5m])) > 0.05
                """,
            summary: "More than 5 % of the client requests to node {{ $labels.instance }} fail."
        ),
        PrometheusRule(
            "WarblerSlowCommits", .warning, in: .clients, minutes: 10,
            runbook: Runbook.slowCommits,
            expression: """
                histogram_quantile(0.99, rate(warbler_commit_duration_seconds_bucket[5m])) > 2.5
                """,
            summary: "Writes through node {{ $labels.instance }} are slow."
        ),
        PrometheusRule(
            "WarblerFileDescriptorsLow", .warning, in: .clients, minutes: 10,
            runbook: Runbook.fileDescriptorsLow,
            expression: #"process_open_fds{job=~"warbler.*"} / process_max_fds > 0.8"#,
            summary: "Node {{ $labels.instance }} is running out of file descriptors."
        ),
        PrometheusRule(
            "WarblerManyLoginFailures", .warning, in: .security, minutes: 10,
            runbook: Runbook.manyLoginFailures,
            expression: "sum by (job) (rate(warbler_login_failures_total[5m])) > 1",
            summary: "Cluster {{ $labels.job }} rejects more than one login per second."
        ),
        PrometheusRule(
            "WarblerAuditSyslogFailing", .warning, in: .security, minutes: 15,
            runbook: Runbook.auditSyslogFailing,
            expression: "min by (job) (warbler_audit_syslog_healthy) == 0",
            summary: "Cluster {{ $labels.job }} cannot forward its audit log to syslog."
        ),
        PrometheusRule(
            "WarblerLogLinesDropped", .warning, in: .security, minutes: 0,
            runbook: Runbook.logLinesDropped,
            expression: "increase(warbler_dropped_log_lines_total[15m]) > 0",
            summary: "Node {{ $labels.instance }} is discarding log lines."
        ),
    ]
}
