import MatrixModel
package import Primitives
import Projections

extension RecordDetection {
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

extension DismissDetection {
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

extension ExpireDetections {
    package var scopes: [ByteString] { ["detections"] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let expired = try decider.rows.detections().filter { $0.isExpired(at: context.now) }
        guard !expired.isEmpty else { return .repeated(.done, after: .zero) }
        let fact = DetectionsChanged(stored: nil, removed: expired.map(\.id))
        return .append([.detectionsChanged(fact)], .done)
    }
}

extension SetBaseline {
    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            let sealed = content.isEmpty ? [] : decider.encrypt(content, .baseline(userID), key)
            return .append([.baselineSet(BaselineSet(userID: userID, ciphertext: sealed))], .done)
        }
    }
}
