package import Commands
import Homeserver
package import MatrixModel
import Primitives
import Projections
package import Queries

/// An error that indicates that a legal hold defers the erasure of a user. The erasure stays
/// recorded, and is completed after the hold is lifted.
package struct ErasureDeferred: Error {
    package let roomID: RoomID
    package init(by roomID: RoomID) { self.roomID = roomID }
}

/// A service that places and lifts legal holds, and orders them against the deletion of keys,
/// files and audit entries.
package struct LegalHolds: Sendable {
    private let commands: CommandClient

    package init(_ commands: CommandClient) {
        self.commands = commands
    }

    /// Places a legal hold on a room. After this returns, no deletion that the hold forbids can
    /// take effect, even if it started earlier. An interrupted call can be repeated.
    package func placeLegalHold(on roomID: RoomID) async throws {
        let command = SetLegalHold(roomID: roomID, isHeld: true)
        _ = try await commands.perform(
            .setLegalHold(command),
            in: commands.node.map.partition(of: roomID)
        )
        try await AuditScope.recording(nil) {
            for partition in [PartitionID.keys, .audit] + commands.node.map.shared {
                _ = try await commands.perform(.fenceDeletions(FenceDeletions()), in: partition)
            }
            _ = try await commands.reading.latestOfShared()
            for partition in commands.node.accountPartitions
            where !commands.node.map.isShared(partition) {
                do {
                    _ = try await commands.perform(.fenceDeletions(FenceDeletions()), in: partition)
                } catch let error as MatrixError where error == .unreachable {
                    // A region that is cut off submits no deletions. See `MediaRemoval.removeFiles`.
                    continue
                }
            }
        }
    }

    /// Lifts the legal hold on a room.
    ///
    /// - Parameter withGrace: Whether to keep the originals of redacted events for the grace period.
    package func liftLegalHold(on roomID: RoomID, withGrace: Bool) async throws {
        let action: Command.Action =
            withGrace
            ? .setHoldGrace(SetHoldGrace(roomID: roomID, starts: true))
            : .setLegalHold(SetLegalHold(roomID: roomID, isHeld: false))
        _ = try await commands.perform(action, in: commands.node.map.partition(of: roomID))
    }

    /// Lifts the holds that room upgrades have passed on from a room. The newest is lifted first, so
    /// that an interrupted call can be repeated.
    package func liftLegalHolds(inheritedFrom roomID: RoomID, withGrace: Bool) async throws {
        for replacement in try await commands.reading.legalHolds().rooms(inheritingFrom: roomID)
            .reversed()
        {
            var event = AuditScope.event
            event?.subject = ByteString(replacement)
            try await AuditScope.recording(event) {
                try await self.liftLegalHold(on: replacement, withGrace: withGrace)
            }
        }
    }

    /// Destroys keys if the legal holds permit it.
    ///
    /// - Parameter isPermitted: Returns false or throws to keep the keys. It is called again if a
    ///   hold may have been placed in the meantime.
    package func destroyKeys(
        _ keyIDs: [UInt64],
        if isPermitted: (LegalHoldView) async throws -> Bool
    ) async throws {
        try await checkingHolds(toDeleteIn: .keys) { holds, index in
            guard try await isPermitted(holds) else { return }
            _ = try await commands.perform(
                .destroyKeys(DestroyKeys(keyIDs, checkedAt: index)),
                in: .keys
            )
        }
    }

    /// Calls `delete` with the legal holds and the value for its command's `checkedAt`, until the
    /// command is not rejected because of a `FenceDeletions`.
    func checkingHolds(
        toDeleteIn partition: PartitionID,
        _ delete: (LegalHoldView, LogIndex) async throws -> Void
    ) async throws {
        try await commands.retryingOnConflict {
            // The index must be read before the holds.
            let index = try await commands.reading.latestIndex(of: partition)
            try await delete(commands.reading.legalHolds(), index)
        }
    }
}
