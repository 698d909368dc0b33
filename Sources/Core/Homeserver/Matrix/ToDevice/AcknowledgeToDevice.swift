package import Primitives
import Projections

extension AcknowledgeToDevice {
    /// The maximum number of messages that one pass over an inbox acknowledges.
    package static let positionsMax = 500

    package static var storesResult: Bool { false }

    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }
    package var mayWait: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let rows = decider.rows
        // The messages are removed together, so checking the newest first usually suffices.
        // Applying the fact ignores messages that are already removed.
        let isLeft = try positions.reversed().contains {
            try rows[rows.keys.toDevice(userID, $0.deviceID, $0.position)] != nil
        }
        guard isLeft else { return .repeated(.done, after: .zero) }
        return .append(
            [.toDeviceAcknowledged(ToDeviceAcknowledged(userID: userID, positions: positions))],
            .done
        )
    }
}

extension ToDeviceAcknowledged {
    package var restoreRule: RestoreRule { .undo }

    package func apply(
        into rows: inout Projector,
        at place: FactPosition
    ) throws {
        try rows.removeWaiting(positions, of: userID, isDropped: false)
        // Another sync pass must deliver or delete any messages that remain.
        let hasMore = try Set(positions.map(\.deviceID)).sorted().contains {
            try rows.countsRow(UserDeviceID(userID: userID, deviceID: $0))?.waiting ?? 0 > 0
        }
        rows.notify(.user(userID: userID, hasMore ? .deviceCounts : .emptiedInbox))
    }
}
