package import Primitives

extension RepairDelivery {
    /// The change to the cursor.
    package enum Step: UInt8, Sendable {
        /// Sets aside the events of all failing transactions.
        case skip = 0
        /// Sends all events again that are set aside.
        case resend = 1
        /// Forgets all events that are set aside.
        case discard = 2
    }

    package var scopes: [ByteString] { [ByteString(userID)] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        guard var cursor = try decider.rows.deliveryCursor(of: userID) else {
            return .append([], .done)
        }
        var skipped: [SetAsideEvent] = []
        let end = cursor.setAside.upperBound
        switch step {
        case .skip: for transaction in cursor.pending { skipped += cursor.setAside(transaction) }
        case .resend: cursor.resendEnd = end
        case .discard: cursor.setAside = end..<end
        }
        cursor.revision += 1
        var change = DeliveryCursorSet(userID: userID, row: cursor, setAside: skipped)
        change.isRepair = true
        return .append([.deliveryCursorSet(change)], .done)
    }
}
