package import MatrixModel

/// A room and its legal hold, in the results of `hold.place`, `hold.lift` and `hold.list`.
package struct LegalHoldResponse: Codable, Sendable {
    package let roomID: RoomID
    /// The room's name or main alias in `hold.list`, if the caller may list rooms.
    package var roomName: String?
    package let held: Bool
    package let placedAt: Int64?
    package init(roomID: RoomID, placedAt: Int64?) {
        (self.roomID, held, self.placedAt) = (roomID, placedAt != nil, placedAt)
    }
}

/// The arguments of `hold.lift`.
package struct HoldLiftRequest: Codable, Sendable {
    package let roomID: String
    /// Whether to also lift the holds that room upgrades have passed on from this room.
    package let withReplacements: Bool
    package init(roomID: String, withReplacements: Bool) {
        (self.roomID, self.withReplacements) = (roomID, withReplacements)
    }
}

/// The result of `hold.list`.
package struct LegalHoldListResponse: Codable, Sendable {
    package let holds: [LegalHoldResponse]
    package init(holds: [LegalHoldResponse]) { self.holds = holds }
}

/// The result of `hold.export`.
package struct HoldExportResponse: Codable, Sendable {
    /// The ticket with which the caller reads the room's events through `hold.read`.
    package let ticket: String
    /// The exported room.
    package let roomID: String
    package init(ticket: String, roomID: String) { (self.ticket, self.roomID) = (ticket, roomID) }
}

/// The arguments of `hold.read`.
package struct HoldReadRequest: Codable, Sendable {
    package let roomID: String
    package let ticket: String
    /// Zero, or the value of `next` in the previous result.
    package let from: Int64
    package init(roomID: String, ticket: String, from: Int64) {
        (self.roomID, self.ticket, self.from) = (roomID, ticket, from)
    }
}

/// The result of `hold.read`: a part of a room's events, or a part of one file.
package struct HoldReadResponse: Codable, Sendable {
    /// A file that the events refer to, with the ticket for reading it.
    package struct File: Codable, Sendable {
        package let id: String
        package let ticket: String
        package init(id: String, ticket: String) { (self.id, self.ticket) = (id, ticket) }
    }

    /// The bytes in Base64, or nil if the file no longer exists.
    package let data: String?
    package let files: [File]
    /// The start of the next part, or nil if this part is the last.
    package let next: Int64?
    package init(data: String?, files: [File] = [], next: Int64? = nil) {
        (self.data, self.files, self.next) = (data, files, next)
    }
}
