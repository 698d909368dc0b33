package import MatrixModel
package import Primitives
import Projections

/// A command that replaces a delivery cursor with its next revision (compare-and-set).
///
/// If two nodes deliver to one integration during a leader change, only one of them can commit each
/// transaction. A new leader therefore does not have to wait for the previous one.
package struct AdvanceDeliveryCursor: CommandPayload {
    package static var kind: UInt8 { 163 }
    /// A repeated command finds its own cursor.
    package static var storesResult: Bool { false }

    package var change: DeliveryCursorSet

    package init(userID: UserID, cursor: DeliveryCursor, setAside: [SetAsideEvent] = []) {
        change = DeliveryCursorSet(userID: userID, row: cursor, setAside: setAside)
    }

    package var scopes: [ByteString] { [ByteString(change.userID)] }
    package var isAllowedOnLowDisk: Bool { true }

    package func encode(into writer: inout ByteWriter) { change.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        change = try DeliveryCursorSet(from: &reader)
    }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        guard try decider.rows.account(change.userID)?.isDeactivated == false else {
            return .rejected(.notFound("The account of the integration is deactivated"))
        }
        let stored = try decider.rows.deliveryCursor(of: change.userID)
        if stored == change.row { return .repeated(.done, after: .zero) }
        guard change.row.revision == (stored?.revision ?? 0) + 1 else {
            return .rejected(.changedMeanwhile)
        }
        return .append([.deliveryCursorSet(change)], .done)
    }
}

/// A fact that stores the delivery cursor of a bot account. `AccountDeactivated` deletes it.
package struct DeliveryCursorSet: FactPayload {
    package static var kind: UInt8 { 163 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var row: DeliveryCursor
    /// The events that this revision sets aside. They have the last numbers of `row.setAside`.
    package var setAside: [SetAsideEvent]
    /// Whether `RepairDelivery` made the change, so that the delivering node must load the cursor.
    package var isRepair = false

    package init(userID: UserID, row: DeliveryCursor, setAside: [SetAsideEvent] = []) {
        self.userID = userID
        self.row = row
        self.setAside = setAside
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        row.encode(into: &writer)
        writer.varint(setAside.count)
        for event in setAside { event.encode(into: &writer) }
        writer.bool(isRepair)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        row = try DeliveryCursor(from: &reader)
        setAside = try reader.list(limit: DeliveryCursor.pendingEventsMax) {
            reader throws(DecodeError) in
            try SetAsideEvent(from: &reader)
        }
        isRepair = try reader.bool()
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let (keys, start) = (rows.keys, row.setAside.lowerBound)
        // One range deletion at the end of a resend is cheaper than one for each event.
        if start > 0, row.resending.isEmpty,
            try rows[keys.deliveryCursor(userID)]?.setAside.lowerBound != start
        {
            rows.deleteBlind(
                from: keys.setAsideEvent(userID, 0),
                to: keys.setAsideEvent(userID, start)
            )
        }
        rows.put(keys.deliveryCursor(userID), row)
        for (number, event) in zip(row.setAside.reversed(), setAside.reversed()) {
            rows.putBlind(keys.setAsideEvent(userID, number), event)
        }
        if isRepair { rows.notify(.deliveryCursor(userID: userID)) }
    }
}
