import Encryption
package import MatrixModel
import MatrixRules
package import Primitives
import Projections

/// Tells whoever runs the server that a room, an event in it, or a person is not as they should be. A
/// second report of the same by the same user takes the place of the first.
package struct ReportContent: CommandPayload {
    /// Open reports of a room or a person: each waits for a person, so more would help nobody.
    package static let perRoomMax = 500
    /// Of those, how many one user may have, so that nobody fills the list alone.
    package static let perUserMax = 20

    /// Or the ID of the user who is reported. Then the account's partition keeps the report.
    package var roomID: ByteString
    /// Nil for the room or the person as a whole.
    package var eventID: EventID?
    package var userID: UserID
    /// Seals what the user wrote: it goes when they are erased.
    package var userKeyID: UInt64
    package var reason: String
    package init(
        roomID: ByteString,
        eventID: EventID?,
        userID: UserID,
        userKeyID: UInt64,
        reason: String
    ) {
        self.roomID = roomID
        self.eventID = eventID
        self.userID = userID
        self.userKeyID = userKeyID
        self.reason = reason
    }

    package static var kind: UInt8 { 4 }

    package func encode(into writer: inout ByteWriter) {
        writer.string(roomID)
        writer.stringOrEmpty(eventID)
        writer.string(userID)
        writer.varint(userKeyID)
        writer.string(reason)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        roomID = try reader.string()
        eventID = try reader.stringOrNil()
        userID = try reader.string()
        userKeyID = try reader.varint()
        reason = try reader.string()
    }

    /// Reports under way are not counted by the rows.
    package var scopes: [ByteString] { ["reports of \(roomID)"] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if let unknown = try unknown(to: &decider) { return .rejected(.notFound(unknown)) }
        guard try hasSpace(in: decider.rows) else {
            return .rejected(
                .limitReached("Too many reports about this user or room are waiting for review")
            )
        }
        var sealedReason: [UInt8] = []
        if !reason.isEmpty {
            switch decider.userKey(userKeyID) {
            case .absent: return .parked
            // Nothing that this user writes can be kept any more.
            case .destroyed, .lost: break
            case .found(let key):
                let binding = ItemBinding.report(userID, roomID, eventID)
                sealedReason = decider.seal(Array(reason.utf8), binding, key)
            }
        }
        let fact = ContentReported(
            roomID: roomID,
            eventID: eventID,
            userID: userID,
            reportedAt: context.now,
            sealedReason: sealedReason
        )
        return .append([.contentReported(fact)], .done)
    }

    /// Why there is nothing to report, if there is not.
    private func unknown(to decider: inout Decider) throws -> String? {
        guard !OpenReport.isUser(roomID) else {
            let account = try decider.rows.account(UserID(trusted: roomID.raw))
            return account == nil ? "User not found on this server" : nil
        }
        let roomID = RoomID(trusted: roomID.raw)
        guard let room = try decider.head(roomID, members: [userID]) else {
            return "Room not found"
        }
        guard let eventID else { return nil }
        let isKnown =
            try room.membership(of: userID) == .join
            && decider.placed(eventID, in: roomID) != nil
        return isKnown ? nil : "Event not found, or you are not a member of the room"
    }

    private func hasSpace(in rows: StateReader) throws -> Bool {
        var (all, own) = (0, 0)
        var isKnown = false
        for report in try rows.reports(of: roomID) {
            all += 1
            guard report.userID == userID else { continue }
            own += 1
            if report.eventID == eventID { isKnown = true }
        }
        return isKnown || all < Self.perRoomMax && own < Self.perUserMax
    }
}
