package import MatrixModel
package import Primitives
package import Projections

/// A command that starts or ends the grace period of a legal hold. During that period the room is
/// not held, but a new hold recovers the originals of the events that were redacted under the old.
package struct SetHoldGrace: CommandPayload {
    /// The length of the grace period: seven days.
    package static let periodMilliseconds = 7 * millisecondsPerDay

    package var roomID: RoomID
    /// True lifts the hold and starts the period. False ends the period if it is over.
    package var starts: Bool

    package init(roomID: RoomID, starts: Bool) { (self.roomID, self.starts) = (roomID, starts) }

    package static var kind: UInt8 { 193 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.bool(starts)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        starts = try reader.bool()
    }

    package var scopes: [ByteString] { [SetLegalHold.scope(of: roomID)] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let rows = decider.rows
        let isHeld = try rows.legalHold(on: roomID) != nil
        if starts {
            guard isHeld else { return .rejected(.notHeld(roomID)) }
            let end = context.now.adding(milliseconds: Self.periodMilliseconds)
            return .append([.holdGraceSet(HoldGraceSet(roomID: roomID, endsAt: end))], .done)
        }
        guard let grace = try rows[rows.keys.holdGrace(roomID)], grace.endsAt <= context.now else {
            return .repeated(.done, after: .zero)
        }
        var facts = [Fact.holdGraceSet(HoldGraceSet(roomID: roomID, endsAt: nil))]
        if !isHeld { facts.append(.legalHoldSet(LegalHoldSet(roomID: roomID, hold: nil))) }
        return .append(facts, .done)
    }
}

/// A fact that replaces a legal hold with a grace period, or deletes the record of that period.
package struct HoldGraceSet: FactPayload {
    package static var kind: UInt8 { 193 }
    package var restoreRule: RestoreRule { .dropLaterHold(self) }
    package var roomID: RoomID
    /// The end of the period, or nil to delete the record.
    package var endsAt: WallTime?

    package init(roomID: RoomID, endsAt: WallTime?) {
        (self.roomID, self.endsAt) = (roomID, endsAt)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.bool(endsAt != nil)
        if let endsAt { writer.varint(endsAt) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        endsAt = try reader.bool() ? try reader.wallTime() : nil
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        if let endsAt {
            rows.delete(rows.keys.legalHold(roomID))
            rows.put(rows.keys.holdGrace(roomID), HoldGraceRow(endsAt: endsAt))
        } else {
            rows.delete(rows.keys.holdGrace(roomID))
        }
    }
}

/// The grace period of a room's most recently lifted hold.
struct HoldGraceRow: Row {
    var endsAt: WallTime
    init(endsAt: WallTime) { self.endsAt = endsAt }

    func encode(into writer: inout ByteWriter) { writer.varint(endsAt) }
    init(from reader: inout ByteReader) throws(DecodeError) { endsAt = try reader.wallTime() }
}

extension StateKeys {
    func holdGrace(_ roomID: RoomID) -> RowKey<HoldGraceRow> {
        RowKey(key(.holdGrace).last(roomID))
    }
    var holdGraces: RowPrefix<HoldGraceRow> { RowPrefix(key(.holdGrace)) }
}

extension StateReader {
    /// Returns the commands that end this partition's grace periods that are over.
    package func holdGraceCommands(at now: WallTime) throws -> [SetHoldGrace] {
        try named(keys.holdGraces, as: RoomID.self).filter { $0.row.endsAt <= now }
            .map { SetHoldGrace(roomID: $0.name, starts: false) }
    }
}
