import Encryption
package import MatrixModel
import MatrixRules
package import Primitives
import Projections

/// A command that reports a room, an event or a user to the administrators. A second report of the
/// same subject by the same user replaces the first.
package struct ReportContent: UserCommand {
    /// The maximum number of open reports about one room or user. Each needs manual review, so more
    /// would not be useful.
    package static let perRoomMax = 500
    /// The maximum number of those reports from one user, so that a single user cannot fill the
    /// list.
    package static let perUserMax = 20

    /// The ID of the reported room or user. A report about a user is stored in that account's
    /// partition.
    package var roomID: ByteString
    /// The reported event, or nil if the report is about the whole room or user.
    package var eventID: EventID?
    package var userID: UserID
    /// The ID of the key that encrypts the reason, so that erasing the reporter also erases the
    /// reason.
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

    /// The scope is needed because the state store does not include reports that are in flight.
    package var scopes: [ByteString] { ["reports of \(roomID)"] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if let moved = decider.redirect(UserID(trusted: roomID.raw)) { return moved }
        if let notFoundMessage = try notFoundMessage(to: &decider) {
            return .rejected(.notFound(notFoundMessage))
        }
        guard try hasSpace(in: decider.rows) else {
            return .rejected(
                .limitReached("Too many reports about this user or room are waiting for review")
            )
        }
        var sealedReason: [UInt8] = []
        if !reason.isEmpty {
            switch decider.userKey(userKeyID) {
            case .absent: return .parked
            // The reporter's key is unavailable, so the report is stored without its reason.
            case .destroyed, .lost: break
            case .found(let key):
                let binding = ItemBinding.report(userID, roomID, eventID)
                sealedReason = decider.encrypt(Array(reason.utf8), binding, key)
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

    /// Returns an error message if the reported user, room or event is not found.
    private func notFoundMessage(to decider: inout Decider) throws -> String? {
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
            && decider.findEvent(eventID, in: roomID) != nil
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
