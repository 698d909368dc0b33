package import Encryption
package import MatrixModel
package import Primitives
package import Projections

extension StateKeys {
    func report(_ room: ByteString, _ event: EventID?, _ user: UserID) -> RowKey<ReportRow> {
        RowKey(key(.report).text(room).text(event?.raw ?? "").last(user))
    }
    func reports(_ room: ByteString) -> RowPrefix<ReportRow> { RowPrefix(key(.report).text(room)) }
    var reports: RowPrefix<ReportRow> { RowPrefix(key(.report)) }
}

extension ItemBinding {
    /// The reason that a user gave for a report.
    package static func report(_ user: UserID, _ room: ByteString, _ event: EventID?) -> ItemBinding
    {
        ItemBinding(
            user: user.raw,
            kind: .other,
            name: "report\u{0}\(room)\u{0}\(event?.raw ?? "")"
        )
    }
}

/// An open report together with its reporter and subject.
package struct OpenReport: Sendable, Hashable {
    /// The ID of the reported room or user.
    package var roomID: ByteString
    /// The reported event, or nil if the report is about the whole room or user.
    package var eventID: EventID?
    package var userID: UserID
    package var row: ReportRow

    /// Whether the report is about a user.
    package var isOfUser: Bool { Self.isUser(roomID) }
    static func isUser(_ id: ByteString) -> Bool { id.raw.hasPrefix("@") }
}

extension StateReader {
    func report(_ room: ByteString, _ event: EventID?, _ user: UserID) throws -> ReportRow? {
        try self[keys.report(room, event, user)]
    }

    /// Returns the open reports about one room or user, or all reports in the partition if `roomID`
    /// is nil.
    package func reports(of roomID: ByteString? = nil) throws -> [OpenReport] {
        var found: [OpenReport] = []
        try rows(roomID.map { keys.reports($0) } ?? keys.reports) { key, row in
            if let room = roomID ?? key.text(as: ByteString.self), let event = key.text(),
                let user = key.last(as: UserID.self)
            {
                let eventID = event.isEmpty ? nil : EventID(trusted: event)
                found.append(OpenReport(roomID: room, eventID: eventID, userID: user, row: row))
            }
            return true
        }
        return found
    }
}
