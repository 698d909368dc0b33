import AuditLog
import Commands
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import Logging
import MatrixModel
import Observability
import Platform
import Primitives
import Projections
import Queries

/// The part of `AnomalyMonitor` that applies the configured responses and stores detections.
///
/// Each detection is written by its own task, so a write that fails or waits delays no other. The
/// type is not thread-safe; only the monitor's job calls it.
final class DetectionResponder {
    /// The shortest time between two responses to one subject, and the time for which a node tries
    /// to store a detection.
    private static let repeatMilliseconds: UInt64 = 300_000
    /// The maximum number of unstored or recent detections of each kind.
    private static let casesPerKindMax = 1_000
    private static let writesMax = 16
    /// The number of detections of one kind within an hour from which attacking networks are only
    /// counted. It bounds the growth of the audit log during an attack by a botnet.
    private static let perHourMax = 100
    private static let expiryIntervalMilliseconds: UInt64 = 60_000

    /// A detection that this node has made.
    private struct Case {
        var detection: Detection
        var response: DetectionResponse
        let subjectHash: UInt64
        let originHash: UInt64
        let detectedAt: WallTime
        /// Whether the account was signed out or locked, if the response asks for it.
        var isAnswered = false
        var isWriting = false
        var isStored = false
        var attemptedAt = WallTime.zero

        var endsAt: WallTime { detectedAt.adding(milliseconds: Detection.openMilliseconds) }
    }

    private let commands: CommandClient
    private let recorder: ActivityRecorder
    private let roles: RoleDirectory
    private let random: @Sendable (Int) -> [UInt8]
    private let responses: [DetectionKind: DetectionResponse]
    private let logger: Logger
    private let hasher: NetworkHasher
    private let writeFailure: Shared<(any Error)?>
    private var cases: [DetectionKind: [Detection.Subject: Case]] = [:]
    /// The cases whose write has succeeded or failed since the last call of `respond`.
    private let finished = Shared<[Case]>([])
    private var writes = 0
    private var rows: [DetectionRow] = []
    private var rowsIndex: LogIndex?
    /// The latest row of each subject.
    private var latestRows: [UInt64: DetectionRow] = [:]
    /// The origins that have reached their limit and whose rows are all dismissed, with the time at
    /// which the first of those rows ends.
    private var dismissedOrigins: [UInt64: WallTime] = [:]
    /// The subjects and ends of the stored throttles, which also bind a node that missed the attack.
    private var storedThrottles: [(subject: Detection.Subject, endsAt: WallTime)] = []
    private var nextExpiry = WallTime.zero

    /// - Parameter writeFailure: Receives the error of each write that fails.
    init(
        _ gateway: Gateway,
        _ responses: [DetectionKind: DetectionResponse],
        _ logger: Logger,
        writeFailure: Shared<(any Error)?>
    ) {
        self.writeFailure = writeFailure
        commands = gateway.commands
        recorder = gateway.activity
        roles = RoleDirectory(gateway)
        random = gateway.node.random
        self.responses = responses
        self.logger = logger
        hasher = NetworkHasher(key: gateway.node.permanentKey)
    }

    /// Reads the stored detections from the local replica, if they may have changed.
    func readStoredDetections(at now: WallTime) throws {
        let view = commands.reading.localView()
        guard view.controlIndex != rowsIndex else { return }
        rows = try view.detectionRows()
        latestRows = Dictionary(rows.map { ($0.subjectHash, $0) }) { $1 }
        dismissedOrigins = Dictionary(grouping: rows, by: \.originHash)
            .filter { $1.count >= DetectionRow.perOriginMax && $1.allSatisfy(\.isDismissed) }
            .compactMapValues { $0.map(\.endsAt).min() }
        let throttling = rows.filter {
            $0.isOpen(at: now) && $0.response == .throttle && responses[$0.kind] == .throttle
        }
        storedThrottles = try view.decrypt(throttling).map { ($0.detection.subject, $0.row.endsAt) }
        rowsIndex = view.controlIndex
    }

    /// Accepts new detections and updates the throttles. The leader also starts the pending writes.
    func respond(to found: [Detection], at now: WallTime, isLeader: Bool) {
        for done in finished.withLock({ exchange(&$0, with: []) }) {
            writes -= 1
            let subject = done.detection.subject
            if cases[subject.kind]?[subject]?.detectedAt == done.detectedAt {
                cases[subject.kind]?[subject] = done
            }
        }
        for detection in found { open(detection, at: now) }
        cases = cases.mapValues { $0.filter { $1.endsAt > now && !isDismissed($1) } }
        let all = cases.values.flatMap(\.values)
        recorder.throttle(
            all.filter { $0.response == .throttle }.map(\.detection.subject)
                + storedThrottles.filter { $0.endsAt > now }.map(\.subject)
        )
        guard isLeader else { return }
        // The cases that have waited longest go first, so failing writes cannot starve the others.
        let due = all.filter { needsWrite($0, at: now) }.sorted { $0.attemptedAt < $1.attemptedAt }
        for pending in due.prefix(Self.writesMax - writes) { write(pending, at: now) }
        if now >= nextExpiry, rows.contains(where: { $0.isExpired(at: now) }) {
            nextExpiry = now.adding(milliseconds: Self.expiryIntervalMilliseconds)
            writeInBackground { [commands] in
                _ = try await commands.perform(.expireDetections(ExpireDetections()), in: .control)
            }
        }
    }

    private func writeInBackground(_ body: @escaping @Sendable () async throws -> Void) {
        commands.run("detections") { [writeFailure] in
            do { try await body() } catch { writeFailure.withLock { $0 = error } }
        }
    }

    private func open(_ detection: Detection, at now: WallTime) {
        let (subject, kind) = (detection.subject, detection.subject.kind)
        guard var response = responses[kind] else { return }
        if let known = cases[kind]?[subject] {
            guard now.milliseconds(since: known.detectedAt) >= Self.repeatMilliseconds else {
                return
            }
        } else if let full = cases[kind], full.count >= Self.casesPerKindMax,
            let oldest = full.min(by: { $0.value.detectedAt < $1.value.detectedAt })?.key
        {
            cases[kind]?[oldest] = nil
        }
        var detection = detection
        if response == .throttle, subject.network == nil,
            kind == .passwordGuessing || kind == .passwordSpraying
        {
            response = .alert
            detection.evidence += " There is no single network to throttle."
        }
        let new = Case(
            detection: detection,
            response: response,
            subjectHash: hash(subject),
            originHash: hash(subject.origin),
            detectedAt: now
        )
        guard !isDismissed(new) else { return }
        cases[kind, default: [:]][subject] = new
        logger.log(
            .warning,
            "attack detected",
            [.name: LogValue(kind.name), .status: LogValue("response: \(response.name)")]
        )
    }

    private func isDismissed(_ one: Case) -> Bool {
        // An omitted detection has no row, so nothing else would lift its throttle.
        if one.response == .throttle, dismissedOrigins[one.originHash] ?? .zero > one.detectedAt {
            return true
        }
        return latestRows[one.subjectHash].map { $0.isDismissed && $0.endsAt > one.detectedAt }
            ?? false
    }

    private func needsWrite(_ one: Case, at now: WallTime) -> Bool {
        guard !one.isStored, !one.isWriting,
            now.milliseconds(since: one.detectedAt) < Self.repeatMilliseconds
        else { return false }
        // An earlier leader may have stored the same evidence, a moment before or after this node
        // saw it.
        let storedUntil = latestRows[one.subjectHash]?.endsAt ?? .zero
        return one.endsAt.milliseconds(since: storedUntil) >= Self.repeatMilliseconds / 2
    }

    private func hash(_ subject: Detection.Subject) -> UInt64 {
        hasher.name(
            of: "\(subject.kind.name) \(subject.userID?.raw ?? "-") \(subject.networkText ?? "-")"
        )
    }

    private func write(_ pending: Case, at now: WallTime) {
        let subject = pending.detection.subject
        var pending = pending
        pending.attemptedAt = now
        cases[subject.kind]?[subject]?.isWriting = true
        writes += 1
        let isNew = (latestRows[pending.subjectHash]?.endsAt ?? .zero) <= pending.detectedAt
        let isOmitted =
            isNew && subject.origin.network != nil && hasReachedHourlyLimit(subject.kind, at: now)
        writeInBackground { [commands, roles, random, finished, pending] in
            var one = pending
            defer { finished.withLock { [one] in $0.append(one) } }
            // The response comes first, so that it does not depend on the list of detections.
            if !one.isAnswered { try await Self.answer(&one, through: commands, roles: roles) }
            one.isAnswered = true
            if isOmitted {
                // Without the account and the network, all of these share one counter.
                let network = IPAddress.none.site.description
                commands.count(Self.omission(of: subject.kind), of: nil, network: network)
            } else {
                let id = ByteString(hexadecimal(random(6)))
                try await Self.store(one, as: id, isNew: isNew, through: commands)
            }
            one.isStored = true
        }
    }

    /// Counts the stored rows, so that the limit survives a restart or a change of the leader.
    private func hasReachedHourlyLimit(_ kind: DetectionKind, at now: WallTime) -> Bool {
        let since = now.subtracting(milliseconds: 3_600_000)
        let recent = rows.count(where: { $0.kind == kind && $0.detectedAt > since })
        return recent >= Self.perHourMax
    }

    private static func omission(of kind: DetectionKind) -> AuditEvent {
        AuditEvent("detection.omit", details: [AuditDetail("kind", kind.name)])
    }

    /// Signs out or locks the account, if the response asks for it. If the server refuses, as it
    /// does for the last owner, the response becomes an alert.
    private static func answer(
        _ one: inout Case,
        through commands: CommandClient,
        roles: RoleDirectory
    ) async throws {
        let (detection, response) = (one.detection, one.response)
        guard let user = detection.subject.userID, response == .signOut || response == .lock else {
            return
        }
        do {
            try await AuditScope.recording(event("detection.respond", one)) {
                guard response == .signOut else {
                    return try await roles.lock(user, for: .byAdministrator, true)
                }
                let action: Command.Action =
                    if let device = detection.deviceID {
                        .removeDevices(RemoveDevices(userID: user, deviceIDs: [device]))
                    } else {
                        .revokeCredentials(RevokeCredentials(userID: user))
                    }
                let partition = commands.node.partition(of: user)
                _ = try await commands.perform(action, in: partition)
                if detection.deviceID?.namesCredential == true {
                    // This command also ends the user's CLI logins and agent grants.
                    _ = try await commands.perform(
                        .endBrowserSessions(EndBrowserSessions(of: user)),
                        in: partition
                    )
                }
            }
        } catch let error as MatrixError where error.isFinal || error == .unreachable {
            one.response = .alert
            one.detection.evidence +=
                error == .lastOwner
                ? " The account was not locked, because it is the last owner."
                : " The response \(response.name) was not possible for this account."
        }
    }

    private static func store(
        _ one: Case,
        as id: ByteString,
        isNew: Bool,
        through commands: CommandClient
    ) async throws {
        let subject = one.detection.subject
        let row = DetectionRow(
            id: id,
            kind: subject.kind,
            response: one.response,
            subjectHash: one.subjectHash,
            originHash: one.originHash,
            detectedAt: one.detectedAt,
            endsAt: one.endsAt
        )
        var raised = event("detection.raise", one)
        raised.details.append(AuditDetail("id", row.id.raw))
        raised.personal = AuditDetail.split("evidence", one.detection.evidence)
        let keys = try await commands.draft(of: raised)
        let keyID = subject.userID == nil ? keys.month.details : keys.subjectKey
        guard keyID != 0 else { return }
        let command = RecordDetection(row, one.detection, keyID: keyID)
        do {
            _ = try await AuditScope.recording(isNew ? raised : nil) {
                try await commands.perform(.recordDetection(command), in: .control)
            }
        } catch let error as MatrixError where error.isFinal {
            // The origin has reached its limit. The audit log aggregates such detections.
            let network = (subject.network ?? IPAddress.none).site.description
            commands.count(omission(of: subject.kind), of: subject.userID, network: network)
        }
    }

    private static func event(_ action: String, _ one: Case) -> AuditEvent {
        let subject = one.detection.subject
        return AuditEvent(
            action,
            address: subject.networkText,
            subject: subject.userID,
            details: [
                AuditDetail("kind", subject.kind.name), AuditDetail("response", one.response.name),
            ]
        )
    }
}

extension MatrixError {
    /// Whether the same request would be rejected again.
    fileprivate var isFinal: Bool { status < 500 && status != 429 && status != 409 }
}
