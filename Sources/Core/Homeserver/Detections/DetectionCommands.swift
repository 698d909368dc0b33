import Encryption
package import MatrixModel
package import Primitives
import Projections

/// A command that stores a detection. If a detection of the same subject is open, the command only
/// postpones its end.
package struct RecordDetection: CommandPayload {
    package static var kind: UInt8 { 201 }
    /// The new row, without its ciphertext.
    package var row: DetectionRow
    package var detection: Detection
    /// The ID of the key that encrypts the detection: the user key, so that erasing the user erases
    /// the detection, or the audit log's monthly key if the detection has no user.
    package var keyID: UInt64

    package init(_ row: DetectionRow, _ detection: Detection, keyID: UInt64) {
        (self.row, self.detection, self.keyID) = (row, detection, keyID)
    }

    package func encode(into writer: inout ByteWriter) {
        row.encode(into: &writer)
        detection.encode(into: &writer)
        writer.varint(keyID)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        row = try DetectionRow(from: &reader)
        detection = try Detection(from: &reader)
        keyID = try reader.varint()
    }

    package var scopes: [ByteString] { ["detections"] }
    /// The attack may be the reason why the disk is filling.
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let all = try decider.rows.detections()
        var stored = row
        var removed: [ByteString] = []
        if let known = all.last(where: {
            $0.subjectHash == row.subjectHash && $0.endsAt > row.detectedAt
        }) {
            guard !known.isDismissed, known.endsAt < row.endsAt else {
                return .repeated(.done, after: .zero)
            }
            (stored.id, stored.detectedAt) = (known.id, known.detectedAt)
        } else {
            let sameOrigin = all.filter { $0.originHash == row.originHash }
            if sameOrigin.count >= DetectionRow.perOriginMax {
                guard let ended = sameOrigin.first(where: { $0.endsAt <= context.now }) else {
                    return .rejected(.limitReached("This origin has too many open detections"))
                }
                removed = [ended.id]
            } else if all.count >= DetectionRow.countMax {
                removed = Self.evicted(from: all, at: context.now)
            }
        }
        switch decider.userKey(keyID) {
        case .absent: return .parked
        case .destroyed, .lost: return .rejected(.notFound("User not found"))
        case .found(let key):
            stored.ciphertext = decider.encrypt(detection.withVersion(), .detection(stored.id), key)
        }
        let fact = DetectionsChanged(stored: stored, removed: removed)
        return .append([.detectionsChanged(fact)], .done)
    }

    /// Returns the oldest detection of the most frequent kind, preferring one that is not open. A
    /// flood of one kind therefore cannot displace the other kinds.
    private static func evicted(from all: [DetectionRow], at now: WallTime) -> [ByteString] {
        let byKind = DetectionKind.allCases.map { kind in all.filter { $0.kind == kind } }
        let largest = byKind.max { $0.count < $1.count } ?? []
        return (largest.first { !$0.isOpen(at: now) } ?? largest.first).map { [$0.id] } ?? []
    }
}

/// A command that marks a detection as dismissed. Until the detection's end, further evidence of
/// the same subject is ignored.
package struct DismissDetection: CommandPayload {
    package static var kind: UInt8 { 202 }
    package var id: ByteString

    package init(id: ByteString) { self.id = id }
    package func encode(into writer: inout ByteWriter) { writer.string(id) }
    package init(from reader: inout ByteReader) throws(DecodeError) { id = try reader.string() }

    package var scopes: [ByteString] { ["detections"] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        guard var row = try decider.rows[decider.rows.keys.detection(id)] else {
            return .rejected(
                .notFound("Detection not found. Run `warbler detection list` to see the IDs.")
            )
        }
        guard !row.isDismissed else { return .repeated(.done, after: .zero) }
        row.isDismissed = true
        return .append([.detectionsChanged(DetectionsChanged(stored: row))], .done)
    }
}

/// A command that deletes the detections whose retention period has passed.
package struct ExpireDetections: CommandPayload {
    package static var kind: UInt8 { 203 }

    package init() {}
    package func encode(into writer: inout ByteWriter) {}
    package init(from reader: inout ByteReader) throws(DecodeError) {}

    package var scopes: [ByteString] { ["detections"] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let expired = try decider.rows.detections().filter { $0.isExpired(at: context.now) }
        guard !expired.isEmpty else { return .repeated(.done, after: .zero) }
        let fact = DetectionsChanged(stored: nil, removed: expired.map(\.id))
        return .append([.detectionsChanged(fact)], .done)
    }
}

/// A command that stores a user's baseline for anomaly detection, or deletes it if the content is
/// empty.
package struct SetBaseline: CommandPayload {
    package static var kind: UInt8 { 204 }
    package var userID: UserID
    package var content: [UInt8]

    package init(userID: UserID, content: [UInt8]) {
        (self.userID, self.content) = (userID, content)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(content)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        content = Array(try reader.blob())
    }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            let sealed = content.isEmpty ? [] : decider.encrypt(content, .baseline(userID), key)
            return .append([.baselineSet(BaselineSet(userID: userID, ciphertext: sealed))], .done)
        }
    }
}
