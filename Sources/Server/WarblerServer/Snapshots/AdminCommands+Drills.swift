import AdminProtocol
import Backups
import Homeserver
import Keyspace
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Threads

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
                    message: "nothing is backed up: warbler backup start TARGET"
                )
            }
            return first
        }
        guard let found = plans.first(where: { $0.target == name }) else {
            throw AdminFailure(
                code: "M_NOT_FOUND",
                message: "nothing is shipped to \(name): there is "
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
        do { done = try drills.run(target, plan, progress) } catch { throw Self.failure(error) }
        guard done.isGood else {
            throw AdminFailure(code: "E-BACKUP-DRILL", message: "\(target): \(done.trouble)")
        }
        return Self.value(done, of: target)
    }

    /// Somebody restored everything with the recovery key, on a folder of its own, and says what came of it.
    func noteDrill(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        // Where it was restored from says it, if nobody named a target.
        let place = request.arguments["place"]?.string
        let known = try backupPlans().first { $0.target == place }?.target
        let target = if let known { known } else { try plan(of: request).target }
        func number(_ name: String) -> UInt64 {
            UInt64(max(0, request.arguments[name]?.integer ?? 0))
        }
        let done = BackupDrill(
            beganAt: number("began_at"),
            milliseconds: number("milliseconds"),
            moment: number("moment"),
            records: number("records"),
            messages: number("messages_opened"),
            partitions: UInt16(node.map.shipped.count),
            trouble: String((request.arguments["trouble"]?.string ?? "").prefix(200))
        )
        do { try drills.note(done, .recovery, of: target) } catch { throw Self.failure(error) }
        return Self.value(done, of: target)
    }

    /// Opens messages from all over the log.
    func sampleMessages() throws(AdminFailure) -> AdminValue {
        do {
            guard let cut = try node.cutClosedLogs() else {
                throw CutFailure(description: "the node is still starting")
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
            return ["opened": .integer(Int64(try sample.open(with: node)))]
        } catch { throw Self.failure(error) }
    }

    private static var sampledRecords: UInt64 { 10_000 }

    private static func value(_ drill: BackupDrill, of target: String) -> AdminValue {
        [
            "target": .string(target),
            "restored_until": .string(utc(milliseconds: drill.moment)),
            "records": .integer(Int64(drill.records)),
            "messages_opened": .integer(Int64(drill.messages)),
            "seconds": .integer(Int64((drill.milliseconds + 999) / 1_000)),
            "partitions_left_out": drill.left == 0
                ? 0 : .string("from \(drill.left) on, for lack of room: the next drill takes them"),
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
        let now = wallMilliseconds()
        if let last = found.withRecoveryKey, !last.isGood {
            found.trouble = "it could not be restored with the recovery key: \(last.trouble)"
        } else if let last = found.last, !last.isGood {
            found.trouble = "the last drill failed: \(last.trouble)"
        } else if max(found.last?.beganAt ?? 0, plan.startedAt) + DrillSchedule.lateAfter < now {
            found.trouble = "there was no drill for two weeks: warbler backup drill"
        }
        return found
    }

    /// For the table of `backup status`.
    func drillRow(_ target: String, _ found: Drills) -> AdminValue {
        func moment(_ drill: BackupDrill?) -> AdminValue {
            drill.map { .string(utc(milliseconds: $0.beganAt)) } ?? "never"
        }
        let result: AdminValue =
            switch found.last {
            case nil: "not yet"
            case let last? where !last.isGood: "failed"
            case let last? where last.left != 0: "good, as far as there was room"
            case _?: "good"
            }
        return [
            "target": .string(target),
            "last_drill": moment(found.last),
            "result": result,
            "took_seconds": found.last.map { .integer(Int64(($0.milliseconds + 999) / 1_000)) }
                ?? .null,
            "recovery_key_tried": moment(found.withRecoveryKey),
        ]
    }

    // MARK: A page for others

    func drillPage(_ request: AdminRequest) throws(AdminFailure) -> AdminValue {
        let (target, plan) = try plan(of: request)
        return try reading {
            let found = try drills(of: target, plan)
            guard let last = found.last else {
                throw AdminFailure(
                    code: "M_NOT_FOUND",
                    message:
                        "the server has not tested its backup yet: it does so within a minute of its beginning, or now "
                        + "by `warbler backup drill`"
                )
            }
            let text = DrillPage(
                serverName: node.serverName,
                target: target,
                last: last,
                withRecoveryKey: found.withRecoveryKey
            ).text
            return ["page": .string(try SignedPage.sign(text, by: source.signer))]
        }
    }
}
