package import MatrixModel
package import Primitives
import Projections

/// A command that queues an identity provider's logout for an account in an unreachable partition.
///
/// It must be sent to one of `Topology.lockQueues`.
package struct QueueLogout: CommandPayload {
    package static var kind: UInt8 { 99 }
    package var logout: LogoutRequested
    /// The account's partition.
    package var home: PartitionID

    package init(_ logout: LogoutRequested, home: PartitionID) {
        (self.logout, self.home) = (logout, home)
    }

    package func encode(into writer: inout ByteWriter) {
        logout.encode(into: &writer)
        writer.u16(home.raw)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        logout = try LogoutRequested(from: &reader)
        home = PartitionID(try reader.u16())
    }

    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        .append([logout.queued(for: home)], .done)
    }
}

/// A message that ends a user's browser sessions, and optionally logs out all devices.
///
/// It also ends the sessions that began while it was queued, because a browser session that should
/// have ended may have created them.
package struct LogoutRequested: PartitionMessage {
    package static var kind: UInt8 { 99 }
    /// A restore keeps the effect of a delivered message, and signs out a region that is cut off.
    package var restoreRule: RestoreRule { .undo }
    package var recoveryRule: RecoveryRule { .reconciled }
    package var userID: UserID
    /// The ID of the account's content key. After a restore, the name can have another account.
    package var keyID: UInt64
    package var removesDevices: Bool

    package init(userID: UserID, keyID: UInt64, removesDevices: Bool) {
        (self.userID, self.keyID, self.removesDevices) = (userID, keyID, removesDevices)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.varint(keyID)
        writer.bool(removesDevices)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        keyID = try reader.varint()
        removesDevices = try reader.bool()
    }

    /// The command that has the same effect in the account's partition.
    package var action: Command.Action {
        removesDevices
            ? .removeDevices(RemoveDevices(userID: userID, deviceIDs: []))
            : .endBrowserSessions(EndBrowserSessions(of: userID))
    }

    package var scopes: [ByteString] { action.payload.scopes }

    package func receive(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> MessageDisposition {
        guard try decider.rows.account(userID)?.keyID == keyID,
            case .append(let facts, _) = try action.payload.decide(in: &decider, context)
        else { return .replaced([]) }
        return .replaced(facts)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        // The account's leader replaces this message with its effects.
    }
}
