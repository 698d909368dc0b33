import Encryption
import MatrixModel
import MatrixRules
package import Primitives
import Projections

extension ReportContent {
    /// The maximum number of open reports about one room or user. Each needs manual review, so more
    /// would not be useful.
    package static let perRoomMax = 500
    /// The maximum number of those reports from one user, so that a single user cannot fill the
    /// list.
    package static let perUserMax = 20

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
