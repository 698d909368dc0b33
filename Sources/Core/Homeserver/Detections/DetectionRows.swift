package import Encryption
package import MatrixModel
package import Primitives
package import Projections

/// A stored detection in the control partition.
package struct DetectionRow: Row {
    /// The maximum number of stored detections.
    package static let countMax = 1_000
    /// The maximum number of stored detections of one kind that one network or account has caused.
    package static let perOriginMax = 10
    /// The time after its end at which a detection is deleted.
    package static let keptMilliseconds = 30 * millisecondsPerDay

    package var id: ByteString
    package var kind: DetectionKind
    package var response: DetectionResponse
    /// Keyed hashes of the detection's subject and origin, which the leader can compare without
    /// decrypting the row.
    package var subjectHash: UInt64
    package var originHash: UInt64
    package var detectedAt: WallTime
    package var endsAt: WallTime
    package var isDismissed: Bool
    /// The encrypted `Detection`.
    package var ciphertext: [UInt8]

    package init(
        id: ByteString,
        kind: DetectionKind,
        response: DetectionResponse,
        subjectHash: UInt64,
        originHash: UInt64,
        detectedAt: WallTime,
        endsAt: WallTime,
        isDismissed: Bool = false,
        ciphertext: [UInt8] = []
    ) {
        (self.id, self.kind, self.response) = (id, kind, response)
        (self.subjectHash, self.originHash) = (subjectHash, originHash)
        (self.detectedAt, self.endsAt) = (detectedAt, endsAt)
        (self.isDismissed, self.ciphertext) = (isDismissed, ciphertext)
    }

    package func isOpen(at now: WallTime) -> Bool { !isDismissed && endsAt > now }

    package func isExpired(at now: WallTime) -> Bool {
        endsAt.adding(milliseconds: Self.keptMilliseconds) <= now
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(id)
        writer.u8(kind.rawValue)
        writer.u8(response.rawValue)
        writer.u64(subjectHash)
        writer.u64(originHash)
        writer.varint(detectedAt)
        writer.varint(endsAt)
        writer.bool(isDismissed)
        writer.blob(ciphertext)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.string()
        kind = try reader.enumeration()
        response = try reader.enumeration()
        subjectHash = try reader.u64()
        originHash = try reader.u64()
        detectedAt = try reader.wallTime()
        endsAt = try reader.wallTime()
        isDismissed = try reader.bool()
        ciphertext = Array(try reader.blob())
    }
}

extension StateKeys {
    func detection(_ id: ByteString) -> RowKey<DetectionRow> { RowKey(key(.detection).last(id)) }
    var detections: RowPrefix<DetectionRow> { RowPrefix(key(.detection)) }

    package func baseline(_ user: UserID) -> RowKey<EncryptedRow> {
        RowKey(key(.baseline).last(user))
    }
    var baselines: RowPrefix<EncryptedRow> { RowPrefix(key(.baseline)) }
}

extension ItemBinding {
    /// The subject and the evidence of a detection.
    package static func detection(_ id: ByteString) -> ItemBinding {
        ItemBinding(user: "", kind: .other, name: "detection\u{0}\(id)")
    }

    /// The baseline that anomaly detection has learned for a user.
    package static func baseline(_ user: UserID) -> ItemBinding {
        ItemBinding(user: user.raw, kind: .other, name: "baseline")
    }
}

extension StateReader {
    /// Returns all stored detections, oldest first. Valid only on the control partition.
    package func detections() throws -> [DetectionRow] {
        try named(keys.detections, as: ByteString.self).map(\.row).sorted {
            ($0.detectedAt, $0.id) < ($1.detectedAt, $1.id)
        }
    }

    /// Returns the users of this partition who have a stored baseline.
    package func usersWithBaseline() throws -> [UserID] {
        try named(keys.baselines, as: UserID.self).map(\.name)
    }
}
