import AdminProtocol
import BackupService
import Backups
import Homeserver
import Keyspace
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Platform

/// Backups that are restored for practice.
extension AdminCommands {
    private func plan(
        of request: AdminRequest
    ) throws(AdminFailure) -> (
        target: String, plan: BackupPlan
    ) {
        let plans = try backupPlans()
        guard let name = try? request.text("target") else {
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
        _ request: AdminRequest,
        _ progress: (AdminValue) -> Void
    ) throws(AdminFailure) -> AdminValue {
        let (target, plan) = try plan(of: request)
        let done: BackupDrill
        do { done = try drills.run(target, plan, progress) } catch {
            throw AdminFailure.backup(error)
        }
        guard done.isGood else {
            throw AdminFailure(
                code: "E-BACKUP-DRILL",
                message: "The restore drill for \(target) failed: \(done.trouble)"
            )
        }
        return Self.value(done, of: target)
    }

    /// Somebody restored everything with the recovery key, on a folder of its own, and says what came of it.
    func noteDrill(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        // Where it was restored from says it, if nobody named a target.
        let place = request.arguments["source"]?.string
        let known = try backupPlans().first { $0.target == place }?.target
        let target = if let known { known } else { try plan(of: request).target }
        func number(_ name: String) -> UInt64 {
            UInt64(max(0, request.arguments[name]?.integer ?? 0))
        }
        let done = BackupDrill(
            beganAt: WallTime(milliseconds: number("began_at")),
            milliseconds: number("duration_ms"),
            moment: WallTime(milliseconds: number("timestamp")),
            records: number("entries"),
            messages: number("messages_decrypted"),
            partitions: UInt16(node.map.shipped.count),
            trouble: String((request.arguments["error"]?.string ?? "").prefix(200))
        )
        do { try drills.note(done, .recovery, of: target) } catch {
            throw AdminFailure.backup(error)
        }
        return Self.value(done, of: target)
    }

    /// Opens messages from all over the log.
    func sampleMessages() throws(AdminFailure) -> AdminValue {
        do {
            guard let cut = try node.cutClosedLogs() else {
                throw CutFailure(
                    description: "The node is still starting. Try again when it is ready."
                )
            }
            var sample = MessageSample()
            for partition in cut.partitions {
                let last = node.applied(partition).raw
                let first = LogIndex(last > Self.sampledRecords ? last - Self.sampledRecords : 0)
                var entries = try cut.entries(of: partition, behind: first, maxBytes: 1 << 20)
                while let end = entries.last?.index {
                    for entry in entries { sample.take(try FoldInput(entry).facts) }
                    entries = try cut.entries(of: partition, behind: end, maxBytes: 1 << 20)
                }
            }
            return ["messages_decrypted": .integer(Int64(try sample.open(with: node)))]
        } catch { throw AdminFailure.backup(error) }
    }

    private static var sampledRecords: UInt64 { 10_000 }

    private static func value(_ drill: BackupDrill, of target: String) -> AdminValue {
        [
            "target": .string(target),
            "restored_until": .integer(Int64(drill.moment.milliseconds)),
            "entries": .integer(Int64(drill.records)),
            "messages_decrypted": .integer(Int64(drill.messages)),
            "duration_seconds": .integer(Int64((drill.milliseconds + 999) / 1_000)),
            "first_skipped_partition": drill.left == 0 ? .null : .integer(Int64(drill.left)),
        ]
    }

    // MARK: What is told of them

    struct Drills {
        var last: BackupDrill?
        var withRecoveryKey: BackupDrill?
        /// Empty where all is well.
        var trouble = ""
    }

    func drills(of target: String, _ plan: BackupPlan) throws -> Drills {
        let rows = node.view().reader(.control)
        var found = Drills(
            last: try rows.backupDrill(.servers, of: target),
            withRecoveryKey: try rows.backupDrill(.recovery, of: target)
        )
        let now = WallTime.now
        if let last = found.withRecoveryKey, !last.isGood {
            found.trouble = "the restore drill with the recovery key failed: \(last.trouble)"
        } else if let last = found.last, !last.isGood {
            found.trouble = "the last restore drill failed: \(last.trouble)"
        } else if max(found.last?.beganAt ?? .zero, plan.startedAt).adding(
            milliseconds: DrillSchedule.lateAfter
        ) < now {
            found.trouble =
                "no restore drill has run for more than two weeks; run `warbler backup "
                + "drill`"
        }
        return found
    }

    /// For the table of `backup status`.
    func drillRow(_ target: String, _ found: Drills) -> AdminValue {
        func moment(_ drill: BackupDrill?) -> AdminValue {
            drill.map { .integer(Int64($0.beganAt.milliseconds)) } ?? .null
        }
        let result: AdminValue =
            switch found.last {
            case nil: "pending"
            case let last? where !last.isGood: "failed"
            case let last? where last.left != 0: "partial"
            case _?: "passed"
            }
        return [
            "target": .string(target),
            "last_drill_at": moment(found.last),
            "result": result,
            "duration_seconds": found.last.map { .integer(Int64(($0.milliseconds + 999) / 1_000)) }
                ?? .null,
            "recovery_key_tested_at": moment(found.withRecoveryKey),
        ]
    }

    // MARK: A page for others

    func drillReport(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        let (target, plan) = try plan(of: request)
        return try reading {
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
            let text = DrillPage(
                serverName: node.serverName,
                target: target,
                last: last,
                withRecoveryKey: found.withRecoveryKey
            ).text
            return ["report": .string(try SignedPage.sign(text, by: source.signer))]
        }
    }
}
