import AdminProtocol
import BackupFormat
import BackupService
import Homeserver
import MatrixModel
import MultiRaft
import Platform
import Primitives
import Projections

/// The commands for restore drills.
extension AdminCommands {
    private func plan(
        named name: String?
    ) throws -> (
        target: String, plan: BackupPlan
    ) {
        let plans = try backupPlans()
        guard let name, !name.isEmpty else {
            guard let first = plans.first else {
                throw AdminFailure(
                    code: "M_NOT_FOUND",
                    message: "No backup is configured. Run `warbler backup start TARGET`."
                )
            }
            return first
        }
        guard let found = plans.first(where: { $0.target == name }) else {
            throw AdminFailure(
                code: "M_NOT_FOUND",
                message: "\(name) is not a backup target. The configured targets are: "
                    + plans.map(\.target).joined(separator: ", ")
            )
        }
        return found
    }

    func drill(
        _ request: DrillRequest,
        _ progress: (JSONValue) -> Void
    ) throws -> DrillResponse {
        let (target, plan) = try plan(named: request.target)
        let done: BackupDrill
        do { done = try drills.run(target, plan, progress) } catch {
            throw AdminFailure.backup(error)
        }
        guard done.succeeded else {
            throw AdminFailure(
                .backupDrill,
                "The restore drill for \(target) failed: \(done.errorMessage)"
            )
        }
        return Self.value(done, of: target)
    }

    /// Records the result of a full restore with the recovery key, which the CLI performed in a
    /// separate directory.
    func recordDrill(_ request: DrillResultRequest) throws -> DrillResponse {
        // If the source of the restore is a configured target, it identifies the target of the
        // drill.
        let restoreSource = request.source
        let known = try backupPlans().first { $0.target == restoreSource }?.target
        let target = if let known { known } else { try plan(named: request.target).target }
        func number(_ value: Int64?) -> UInt64 { UInt64(clamping: value ?? 0) }
        let done = BackupDrill(
            beganAt: WallTime(milliseconds: number(request.beganAt)),
            milliseconds: number(request.durationMs),
            restorePoint: WallTime(milliseconds: number(request.timestamp)),
            entries: number(request.entries),
            messages: number(request.messagesDecrypted),
            partitions: UInt16(node.map.shipped.count),
            errorMessage: String((request.error ?? "").prefix(200))
        )
        do { try drills.record(done, .recovery, of: target) } catch {
            throw AdminFailure.backup(error)
        }
        return Self.value(done, of: target)
    }

    /// Decrypts a sample of messages from every partition.
    func sampleMessages() throws -> SampleResponse {
        do {
            let view = node.view()
            var sample = MessageSample()
            for partition in node.map.all { try sample.take(from: view.reader(partition)) }
            return SampleResponse(messagesDecrypted: Int64(try sample.open(with: node)))
        } catch { throw AdminFailure.backup(error) }
    }

    private static func value(_ drill: BackupDrill, of target: String) -> DrillResponse {
        DrillResponse(
            target: target,
            restoredUntil: Int64(drill.restorePoint.milliseconds),
            entries: Int64(drill.entries),
            messagesDecrypted: Int64(drill.messages),
            durationSeconds: Int64((drill.milliseconds + 999) / 1_000),
            firstSkippedPartition: drill.firstSkippedPartition == 0
                ? nil : Int64(drill.firstSkippedPartition)
        )
    }

    // MARK: Drill status

    struct DrillStatus {
        var last: BackupDrill?
        var withRecoveryKey: BackupDrill?
        /// The newest drill of either kind that succeeded.
        var lastPassed: BackupDrill?
        /// The reason why the drills make the target unhealthy, or an empty string.
        var errorMessage = ""

        var hasFailedWithKey: Bool { withRecoveryKey?.succeeded == false }
        var hasFailed: Bool { hasFailedWithKey || last?.succeeded == false }
    }

    func drills(of target: String, _ plan: BackupPlan) throws -> DrillStatus {
        let rows = node.view().reader(.control)
        var found = DrillStatus(
            last: try rows.backupDrill(.servers, of: target),
            withRecoveryKey: try rows.backupDrill(.recovery, of: target)
        )
        let history = try DrillKind.allCases.flatMap { try rows.backupDrills($0, of: target) }
        found.lastPassed = history.filter(\.succeeded).max { $0.beganAt < $1.beganAt }
        let now = WallTime.now
        if let last = found.withRecoveryKey, !last.succeeded {
            found.errorMessage =
                "The restore drill with the recovery file failed: \(last.errorMessage)"
        } else if let last = found.last, !last.succeeded {
            found.errorMessage = "The last restore drill failed: \(last.errorMessage)"
        } else if max(found.last?.beganAt ?? .zero, plan.startedAt).adding(
            milliseconds: DrillSchedule.lateAfter
        ) < now {
            found.errorMessage =
                "No restore drill has run for more than two weeks. Run `warbler backup "
                + "drill`."
        }
        return found
    }

    /// Returns a row of the drill table in `backup status`.
    func drillRow(_ target: String, _ found: DrillStatus) -> BackupStatusResponse.Drill {
        .init(
            target: target,
            lastDrillAt: found.last.map { Int64($0.beganAt.milliseconds) },
            result: found.last.map(Self.result) ?? .pending,
            durationSeconds: found.last.map { Int64(($0.milliseconds + 999) / 1_000) },
            recoveryKeyTestedAt: found.withRecoveryKey.map { Int64($0.beganAt.milliseconds) },
            estimatedRestoreSeconds: found.lastPassed.flatMap(restoreSeconds)
        )
    }

    /// Returns the duration of a drill, extrapolated to the partitions for which it had no space.
    private func restoreSeconds(of drill: BackupDrill) -> Int64? {
        guard drill.partitions > 0 else { return nil }
        let share = min(1, Double(drill.partitions) / Double(node.map.shipped.count))
        return Int64(exactly: (Double(drill.milliseconds) / share / 1_000).rounded(.up))
    }

    private static func result(of drill: BackupDrill) -> DrillOutcome {
        !drill.succeeded ? .failed : drill.firstSkippedPartition != 0 ? .partial : .passed
    }

    func drillHistory() throws -> DrillHistoryResponse {
        let rows = node.view().reader(.control)
        var history: [DrillHistoryResponse.Drill] = []
        for (target, _) in try backupPlans() {
            for kind in DrillKind.allCases {
                history += try rows.backupDrills(kind, of: target).map { drill in
                    DrillHistoryResponse.Drill(
                        beganAt: Int64(clamping: drill.beganAt.milliseconds),
                        target: target,
                        result: Self.result(of: drill),
                        withRecoveryKey: kind == .recovery,
                        durationSeconds: Int64((drill.milliseconds + 999) / 1_000),
                        messagesDecrypted: Int64(clamping: drill.messages),
                        error: drill.succeeded ? nil : drill.errorMessage
                    )
                }
            }
        }
        return DrillHistoryResponse(drills: history.sorted { $0.beganAt > $1.beganAt })
    }

    // MARK: Signed report

    func drillReport(_ request: DrillRequest) throws -> DrillReportResponse {
        let (target, plan) = try plan(named: request.target)
        let found = try drills(of: target, plan)
        guard let last = found.last else {
            throw AdminFailure(
                code: "M_NOT_FOUND",
                message:
                    "No restore drill has completed for \(target) yet. The first "
                    + "drill starts automatically after the first backup. To run a "
                    + "drill now, use `warbler backup drill`."
            )
        }
        let text = DrillReport(
            serverName: node.serverName,
            target: target,
            last: last,
            withRecoveryKey: found.withRecoveryKey
        ).text
        return DrillReportResponse(
            report: try SignedReport.sign(text, by: source.backupKeys.signer)
        )
    }
}
