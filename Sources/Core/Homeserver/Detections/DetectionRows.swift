package import Encryption
package import MatrixModel
package import Primitives
package import Projections

extension DetectionRow {
    /// The maximum number of stored detections.
    package static let countMax = 1_000
    /// The maximum number of stored detections of one kind that one network or account has caused.
    package static let perOriginMax = 10
    /// The time after its end at which a detection is deleted.
    package static let keptMilliseconds = 30 * millisecondsPerDay

    package func isOpen(at now: WallTime) -> Bool { !isDismissed && endsAt > now }

    package func isExpired(at now: WallTime) -> Bool {
        endsAt.adding(milliseconds: Self.keptMilliseconds) <= now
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
