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

    package init(userID: UserID, cursor: DeliveryCursor) {
        change = DeliveryCursorSet(userID: userID, row: cursor)
    }

    package var requiredLevel: FeatureLevel { .integrations }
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
package struct DeliveryCursorSet: UserRowFact {
    package static var kind: UInt8 { 163 }
    package var userID: UserID
    package var row: DeliveryCursor

    package init(userID: UserID, row: DeliveryCursor) {
        self.userID = userID
        self.row = row
    }

    package var requiredLevel: FeatureLevel { .integrations }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.deliveryCursor(userID), row)
    }
}
