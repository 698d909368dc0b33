import ChangeFeeds
package import Homeserver
package import MatrixModel
package import Primitives
import Projections

/// A stored detection together with its decrypted subject and evidence.
package struct StoredDetection: Sendable {
    package let row: DetectionRow
    package let detection: Detection
}

extension ReadView {
    /// The log index of the control partition. The detections can change only when it does.
    package var controlIndex: LogIndex { applied(.control) }

    /// Returns the rows of all detections without decrypting them, oldest first.
    package func detectionRows() throws -> [DetectionRow] { try reader(.control).detections() }

    /// Decrypts detections, and omits those whose user was erased.
    package func decrypt(_ rows: [DetectionRow]) throws -> [StoredDetection] {
        try rows.compactMap { row in
            try decryptor.decrypt(row.ciphertext, for: .detection(row.id)).map {
                StoredDetection(row: row, detection: try Detection(versioned: $0[...]))
            }
        }
    }

    /// Returns the users who have a stored baseline.
    package func usersWithBaseline() throws -> [UserID] {
        try served.filter(store.accountPartitions.contains).flatMap {
            try reader($0).usersWithBaseline()
        }
    }
}

extension ReadService {
    /// Calls `body` as soon as an account is deactivated.
    package func whenDeactivated(_ body: @escaping @Sendable (UserID) -> Void) {
        feed.observe { change in
            if case .deactivated(let user) = change { body(user) }
        }
    }

    /// Returns the open detections according to this node's replica, oldest first. It needs no
    /// quorum.
    package func openDetections(at now: WallTime) throws -> [StoredDetection] {
        let view = view()
        return try view.decrypt(view.detectionRows().filter { $0.isOpen(at: now) })
    }

    /// Returns the detections that have not expired, oldest first, including changes that were made
    /// on other nodes.
    package func latestDetections(at now: WallTime) async throws -> [StoredDetection] {
        let view = try await latest(in: PartitionID.control)
        return try view.decrypt(view.detectionRows().filter { !$0.isExpired(at: now) })
    }
}
