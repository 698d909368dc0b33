package import MatrixModel
package import Primitives
import Projections

/// A command with which an administrator handles the events that an integration has not accepted.
///
/// It increases the cursor's revision, so the delivering node cannot overwrite the change.
package struct RepairDelivery: CommandPayload {
    /// The change to the cursor.
    package enum Step: UInt8, Sendable {
        /// Sets aside the events of all failing transactions.
        case skip = 0
        /// Sends all events again that are set aside.
        case resend = 1
        /// Forgets all events that are set aside.
        case discard = 2
    }

    package static var kind: UInt8 { 181 }
    package var userID: UserID
    package var step: Step

    package init(userID: UserID, step: Step) {
        self.userID = userID
        self.step = step
    }

    package var scopes: [ByteString] { [ByteString(userID)] }
    package var isAllowedOnLowDisk: Bool { true }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.u8(step.rawValue)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        let raw = try reader.u8()
        guard let step = Step(rawValue: raw) else { throw .unknownKind(UInt64(raw)) }
        self.step = step
    }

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
