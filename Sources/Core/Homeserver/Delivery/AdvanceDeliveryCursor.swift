package import MatrixModel
package import Primitives

extension AdvanceDeliveryCursor {
    /// A repeated command finds its own cursor.
    package static var storesResult: Bool { false }

    package init(userID: UserID, cursor: DeliveryCursor, setAside: [SetAsideEvent] = []) {
        change = DeliveryCursorSet(userID: userID, row: cursor, setAside: setAside)
    }

    package var scopes: [ByteString] { [ByteString(change.userID)] }
    package var isAllowedOnLowDisk: Bool { true }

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

extension DeliveryCursorSet {
    package var restoreRule: RestoreRule { .undo }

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
