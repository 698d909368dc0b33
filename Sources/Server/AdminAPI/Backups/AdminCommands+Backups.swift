import AdminDefinitions
import AdminProtocol
import BackupService
import Backups
import Dispatch
import Encryption
import Glibc
import Homeserver
import KeyFiles
import Keyspace
import MultiRaft
import NodeRuntime
import Partitions
import Primitives
import Projections
import Platform

/// Backups that ship themselves (architecture 2.8).
extension AdminCommands {
    /// A target that is so far behind is worth an alarm.
    private static var behindSeconds: UInt64 { 30 }
    /// A folder of another machine may never answer.
    private static var patienceSeconds: Int { 5 }

    func backupPlans() throws(AdminFailure) -> [(target: String, plan: BackupPlan)] {
        try reading { try node.view().reader(.control).backupPlans() }
    }

    func startBackup(_ request: BackupStartRequest) throws(AdminFailure) -> AdminValue {
        let given = request.target
        // Somebody who has no key yet asks whether one has to be made.
        let recipient = try request.recipient.map(recipient(from:))
        let access = request.access ?? ""
        guard given.hasPrefix("/") || !access.isEmpty,
            given.unicodeScalars.allSatisfy({ $0.value >= 0x20 }),
            !given.contains(where: \.isNewline)
        else {
            throw AdminFailure(
                code: "E-ADMIN-ARGUMENT",
                message: "The backup target must be an absolute path or an rclone remote "
                    + "(NAME:PATH), and must not contain control characters."
            )
        }
        var (target, id) = try prepare(given, access)
        if let known = try backupPlans().first(where: { $0.plan.id == id }) {
            guard let recipient, known.plan.recipient == recipient.bytes else {
                throw Self.isForOther(known.target, known.plan.recipient)
            }
            if try reading({ try source.access(of: known.plan) }) != access {
                // Another key of the store.
                var plan = known.plan
                plan.access = source.seal(access: access)
                let change = SetBackupPlan(target: known.target, plan: plan)
                _ = try submit(.setBackupPlan(change), to: .control)
            }
            return try backupStatus(of: known.target)
        }
        do {
            let place = try source.open(target, access: access)
            if let found = try place.newestManifest(signedBy: source.signer.publicKey) {
                guard let recipient, found.recipient == recipient.fingerprint else {
                    throw Self.isForOther(target, found.recipient)
                }
                let lineage = try source.lineage()
                guard BackupManifest.common(lineage, found.lineage) != nil else {
                    throw AdminFailure(
                        code: "E-BACKUP-TARGET",
                        message:
                            "The backup target \(target) is now used by a server that "
                            + "was restored from it. Choose an empty directory."
                    )
                }
                if lineage != found.lineage {
                    id = Entropy.bytes(id.count)
                    try place.take(over: id)
                } else if let cut = try node.cutClosedLogs() {
                    _ = try source.checkProof(of: found, in: cut)
                }
            }
        } catch let failure as AdminFailure { throw failure } catch {
            throw AdminFailure(
                code: "E-BACKUP-TARGET",
                message: "Cannot use the backup target \(target): \(error)"
            )
        }
        guard let recipient else {
            return ["target": .string(target), "recovery_key_required": true]
        }
        let plan = BackupPlan(
            recipient: recipient.bytes,
            id: id,
            access: source.seal(access: access),
            startedAt: WallTime.now
        )
        _ = try submit(.setBackupPlan(SetBackupPlan(target: target, plan: plan)), to: .control)
        shipper.wake()
        return try backupStatus(of: target)
    }

    private static func isForOther(_ target: String, _ key: [UInt8]) -> AdminFailure {
        guard let known = try? RecoveryRecipient(key) else {
            return AdminFailure(
                code: "E-BACKUP-TARGET",
                message: "The stored settings of the backup target \(target) are corrupt. Remove "
                    + "the target with `warbler backup stop`, then add it again with `warbler "
                    + "backup start`."
            )
        }
        return isForOther(target, known.fingerprint)
    }

    private static func isForOther(_ target: String, _ key: KeyFingerprint) -> AdminFailure {
        AdminFailure(
            code: "E-BACKUP-TARGET",
            message:
                "The backup target \(target) already contains a backup for the "
                + "recovery key with the fingerprint \(key). Specify the matching file "
                + "with --recovery-file, or choose an empty directory."
        )
    }

    /// One folder has one name here, however it was spelled.
    private func prepare(
        _ given: String,
        _ access: String
    ) throws(AdminFailure) -> (target: String, id: [UInt8]) {
        do {
            let id = try source.open(given, access: access).prepare(id: Entropy.bytes(16))
            guard access.isEmpty else { return (given, id) }
            guard let path = resolvedPath(given) else {
                throw ArchiveError.foreign(String(cString: strerror(errno)))
            }
            return (path, id)
        } catch {
            throw AdminFailure(
                code: ArchiveError.versionCode(of: error) ?? "E-BACKUP-TARGET",
                message: "Cannot use the backup target \(given): \(error)"
            )
        }
    }

    func stopBackup(_ request: BackupStopRequest) throws(AdminFailure) -> AdminValue {
        let target = request.target
        guard try backupPlans().contains(where: { $0.target == target }) else {
            throw AdminFailure(
                code: "M_NOT_FOUND",
                message:
                    "\(target) is not a backup target. Run `warbler backup status` to "
                    + "list the targets."
            )
        }
        _ = try submit(.setBackupPlan(SetBackupPlan(target: target, plan: nil)), to: .control)
        return ["target": .string(target), "data_retained": .bool(true)]
    }

    /// What the targets themselves say, so that any node can tell.
    ///
    /// - Parameter target: The one that was just asked for.
    func backupStatus(of target: String? = nil) throws(AdminFailure) -> AdminValue {
        let plans = try backupPlans()
        let drills = try reading { try plans.map { try self.drills(of: $0.target, $0.plan) } }
        // All targets share one deadline, so that several unresponsive targets delay the command once.
        let deadline = DispatchTime.now() + .seconds(Self.patienceSeconds)
        let checks = plans.map { startCheck(of: $0.target, $0.plan, deadline: deadline) }
        let rows = plans.indices.map {
            row(plans[$0].target, plans[$0].plan, checks[$0](), drills[$0])
        }
        let beginning = try reading { try source.beginning() }
        var members: [AdminValue.Member] = [
            .init(
                "healthy",
                .bool(!rows.isEmpty && rows.allSatisfy { $0["healthy"]?.bool == true })
            )
        ]
        if let target {
            members.append(.init("target", .string(target)))
            if rows.contains(where: { $0["restorable_until"] == .null && $0["error"] == .null }) {
                members.append(
                    .init(
                        "next_step",
                        .string(
                            "The first backup is in progress. Run `warbler backup status` to "
                                + "follow it."
                        )
                    )
                )
            }
        }
        if let restored = try reading({ try node.view().reader(.control).restorations().last }) {
            members.append(.init("restored_until", .integer(Int64(restored.moment.milliseconds))))
            if plans.isEmpty {
                members.append(
                    .init(
                        "next_step",
                        .string(
                            "No backup is configured, because a restore removes all backup "
                                + "targets. Run `warbler backup start TARGET`."
                        )
                    )
                )
            }
        }
        if !plans.isEmpty {
            members.append(.init("history_starts_at", .integer(Int64(beginning.milliseconds))))
        }
        members.append(.init("targets", .array(rows)))
        if !plans.isEmpty {
            let table = zip(plans, drills).map { drillRow($0.target, $1) }
            members.append(.init("drills", .array(table)))
        }
        return .object(members)
    }

    private struct Found: Sendable {
        var newest: BackupManifest?
        var bytes = 0
        var trouble: String?
    }

    /// Reads a target's state in the background. The returned function waits until `deadline`.
    private func startCheck(
        of target: String,
        _ plan: BackupPlan,
        deadline: DispatchTime
    ) -> () -> Found {
        let done = DispatchSemaphore(value: 0)
        let (source, signer) = (self.source, try? self.source.signer.publicKey)
        let found = Shared<Found?>(nil)
        DispatchQueue(label: "backup-check").async { [shipper] in
            // Only one check of a target runs at a time, so a hung target blocks only one thread.
            while !shipper.beginLook(at: target) {
                guard .now() < deadline else { return }
                usleep(20_000)
            }
            defer { shipper.endLook(at: target) }
            var seen = Found()
            do {
                let folder = try source.open(target, by: plan)
                try folder.check(id: plan.id)
                seen.newest = try folder.newestManifest(signedBy: signer)
                if let newest = seen.newest, let cut = try source.node.cutClosedLogs() {
                    _ = try source.checkProof(of: newest, in: cut)
                }
                // Of a store, that would take longer than anybody waits.
                if plan.access.isEmpty { seen.bytes = try folder.size }
            } catch { seen.trouble = "\(error)" }
            found.withLock { $0 = seen }
            done.signal()
        }
        return {
            _ = done.wait(timeout: deadline)
            return found.withLock { $0 } ?? Found(trouble: "the target is not responding")
        }
    }

    private func row(
        _ target: String,
        _ plan: BackupPlan,
        _ found: Found,
        _ drills: Drills
    ) -> AdminValue {
        let trouble =
            shipper.trouble(of: target) ?? found.trouble
            ?? (drills.trouble.isEmpty ? nil : drills.trouble)
        let ends = found.newest?.ends ?? [:]
        let waiting = source.shippedEnds.reduce(0 as UInt64) { sum, end in
            sum + end.value.raw - min(end.value.raw, ends[end.key]?.raw ?? 0)
        }
        let moment = found.newest?.state.clock ?? .zero
        let age =
            shipper.ages.nanoseconds(behind: ends, now: .now) / 1_000_000_000
        let (now, begun) = (WallTime.now, plan.startedAt)
        let behind =
            waiting == 0 ? 0 : begun < now ? min(age, now.milliseconds(since: begun) / 1_000) : age
        let files = found.newest?.files ?? .init()
        let areFilesThere =
            files.waiting == 0 || now < files.since.adding(milliseconds: Self.behindSeconds * 1_000)
        let isHealthy =
            trouble == nil && moment > .zero && behind < Self.behindSeconds && areFilesThere
        return [
            "target": .string(target),
            "restorable_until": moment > .zero ? .integer(Int64(moment.milliseconds)) : .null,
            "lag_seconds": .integer(Int64(behind)),
            "pending_entries": .integer(Int64(waiting)),
            "pending_files": .integer(Int64(clamping: files.waiting)),
            "lost_files": .integer(Int64(source.keeper?.lost ?? 0)),
            "size_bytes": plan.access.isEmpty ? .integer(Int64(found.bytes)) : .null,
            "healthy": .bool(isHealthy),
            "error": trouble.map { .string($0) } ?? .null,
        ]
    }
}
