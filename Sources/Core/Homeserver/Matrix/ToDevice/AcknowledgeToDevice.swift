package import MatrixModel
package import Primitives
import Projections

/// A command that removes to-device messages that a device has acknowledged by syncing with a later
/// token.
package struct AcknowledgeToDevice: UserCommand {
    /// The maximum number of messages in one command.
    package static let positionsMax = 500

    package var userID: UserID
    package var positions: [ToDevicePosition]
    package init(userID: UserID, positions: [ToDevicePosition]) {
        self.userID = userID
        self.positions = positions
    }

    package static var kind: UInt8 { 37 }
    package static var storesResult: Bool { false }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.toDevicePositions(positions)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        positions = try reader.toDevicePositions()
    }

    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }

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

/// A fact that removes to-device messages that their devices have received.
package struct ToDeviceAcknowledged: FactPayload {
    package static var kind: UInt8 { 47 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var positions: [ToDevicePosition]

    package init(userID: UserID, positions: [ToDevicePosition]) {
        self.userID = userID
        self.positions = positions
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.toDevicePositions(positions)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        positions = try reader.toDevicePositions()
    }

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
