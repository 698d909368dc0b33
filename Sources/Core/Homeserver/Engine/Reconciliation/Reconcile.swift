package import MatrixModel
package import Primitives

/// A command that makes one repair of a `ReconciliationPlan`.
///
/// A repair can be repeated, and has no effect after the partition's repair `finish`.
package struct Reconcile: CommandPayload {
    package static var kind: UInt8 { 219 }
    package static var storesResult: Bool { false }
    package static var isUrgent: Bool { true }
    /// The maximum number of device list changes in one command.
    static let deviceListsMax = 256

    /// A change to one partition.
    package enum Repair: Hashable, Sendable {
        /// Moves an account's push positions in another partition back to the end of its log.
        case rewindPushers(UserID, to: DeliveryPosition)
        /// Does the same for a delivery cursor, which begins at `start` in that partition.
        case rewindDelivery(UserID, to: DeliveryPosition, start: StreamPosition)
        /// Ends all sessions of an account, voids its one-time keys and adds lock reasons.
        case signOut(UserID, locks: AccountLocks)
        case deactivate(DeactivateAccount)
        /// Replaces a lost account with a deactivated one. The key ID is 0 if it is unknown.
        case retire(UserID, keyID: UInt64)
        /// Sends a leave or a ban, unless the user's member event has changed.
        case exclude(UserID, from: RoomID, isBan: Bool, replacing: EventID?)
        /// Sends the room's current membership to the account again.
        case resendMembership(UserID, in: RoomID)
        /// Marks a lost room as left in an account.
        case leaveLostRoom(UserID, RoomID)
        case removeAlias(RoomAlias, of: RoomID)
        case placeHold(RoomID)
        case announce([DeviceListChanged])
        case finish
    }

    package var recovery: UInt64
    package var repair: Repair

    package init(recovery: UInt64, _ repair: Repair) {
        (self.recovery, self.repair) = (recovery, repair)
    }

    package var isAllowedOnLowDisk: Bool { true }

    package var scopes: [ByteString] {
        switch repair {
        case .rewindPushers(let user, _), .rewindDelivery(let user, _, _), .signOut(let user, _),
            .retire(let user, _), .leaveLostRoom(let user, _):
            MembershipRow.scopes(ofDevicesOf: user) + [SetPusher.scope(of: user)]
        case .deactivate(let command): command.scopes
        case .removeAlias(let alias, _): [ByteString(alias)]
        case .placeHold(let room): [SetLegalHold.scope(of: room)]
        case .exclude, .resendMembership, .announce: []
        case .finish: [Self.finishScope]
        }
    }

    static var finishScope: ByteString { "reconciliation" }

    package func encode(into writer: inout ByteWriter) {
        func begin(_ tag: UInt8, _ names: String...) {
            writer.varint(recovery)
            writer.u8(tag)
            for name in names { writer.string(name) }
        }
        switch repair {
        case .rewindPushers(let user, let end):
            begin(1, user.raw)
            end.encode(into: &writer)
        case .rewindDelivery(let user, let end, let start):
            begin(2, user.raw)
            end.encode(into: &writer)
            writer.varint(start.raw)
        case .signOut(let user, let locks):
            begin(3, user.raw)
            writer.u8(locks.rawValue)
        case .deactivate(let command):
            begin(4)
            command.encode(into: &writer)
        case .retire(let user, let keyID):
            begin(5, user.raw)
            writer.varint(keyID)
        case .exclude(let user, let room, let isBan, let replaced):
            begin(6, user.raw, room.raw)
            writer.bool(isBan)
            writer.optional(replaced)
        case .resendMembership(let user, let room): begin(7, user.raw, room.raw)
        case .leaveLostRoom(let user, let room): begin(8, user.raw, room.raw)
        case .removeAlias(let alias, let room): begin(9, alias.raw, room.raw)
        case .placeHold(let room): begin(10, room.raw)
        case .announce(let changes):
            begin(11)
            writer.varint(changes.count)
            for change in changes { change.encode(into: &writer) }
        case .finish: begin(12)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        recovery = try reader.varint()
        switch try reader.u8() {
        case 1: repair = try .rewindPushers(reader.string(), to: DeliveryPosition(from: &reader))
        case 2:
            repair = try .rewindDelivery(
                reader.string(),
                to: DeliveryPosition(from: &reader),
                start: StreamPosition(reader.varint())
            )
        case 3: repair = try .signOut(reader.string(), locks: AccountLocks(rawValue: reader.u8()))
        case 4: repair = try .deactivate(DeactivateAccount(from: &reader))
        case 5: repair = try .retire(reader.string(), keyID: reader.varint())
        case 6:
            repair = try .exclude(
                reader.string(),
                from: reader.string(),
                isBan: reader.bool(),
                replacing: reader.optionalString()
            )
        case 7: repair = try .resendMembership(reader.string(), in: reader.string())
        case 8: repair = try .leaveLostRoom(reader.string(), reader.string())
        case 9: repair = try .removeAlias(reader.string(), of: reader.string())
        case 10: repair = try .placeHold(reader.string())
        case 11:
            repair = .announce(
                try reader.list(limit: Self.deviceListsMax) { reader throws(DecodeError) in
                    try DeviceListChanged(from: &reader)
                }
            )
        case 12: repair = .finish
        case let tag: throw .unknownKind(UInt64(tag))
        }
    }
}
