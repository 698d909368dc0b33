import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Projections
import Sync

/// A user who requests a file, with the user's ways to see events apart from membership.
package struct FileReader: Sendable {
    let userID: UserID
    /// The namespaces of the application service that acts as the user.
    let service: DeliveryNamespaces?
    /// Whether the user handles abuse reports.
    let isModerator: Bool

    package init(_ userID: UserID, service: DeliveryNamespaces? = nil, isModerator: Bool = false) {
        (self.userID, self.service, self.isModerator) = (userID, service, isModerator)
    }
}

/// A test of whether one reader may see the content that refers to a file.
struct ReferrerVisibility {
    /// The types of the state events and of the account data that hold image packs (MSC2545).
    private static let imagePacks: Set<ByteString> = [
        "im.ponies.room_emotes", "im.ponies.user_emotes", "m.room.image_pack", "m.image_pack",
    ]

    private let reader: FileReader
    private let view: ReadView
    /// The access to the room of the previous event.
    private var access: RoomAccess?
    private var lastRoom: (id: RoomID, isForeign: Bool)?

    init(_ reader: FileReader, _ view: ReadView) { (self.reader, self.view) = (reader, view) }

    /// Returns whether content is in a room in which the reader has never had a membership.
    mutating func isForeign(_ referrer: FileReferrer) throws -> Bool {
        guard let roomID = referrer.event?.roomID else { return false }
        if lastRoom?.id != roomID {
            let user = reader.userID
            lastRoom = (roomID, try view.home(of: user).membership(user, roomID) == nil)
        }
        return lastRoom?.isForeign == true
    }

    mutating func includes(_ referrer: FileReferrer) throws -> Bool {
        switch referrer {
        case .profile: return true
        case .delayedEvent(let user): return user == reader.userID
        // Users send the images of their packs in encrypted messages, whose readers are unknown.
        case .accountData(let user, _, let type):
            return user == reader.userID || Self.imagePacks.contains(type)
        case .message(let roomID, let position), .state(let roomID, let position):
            if access?.rows.roomID != roomID {
                access = try view.roomAccess(to: roomID, as: reader.userID)
            }
            // A ban is a measure against abuse, so it also ends the access to earlier files.
            guard let access, access.memberships.last?.value != .ban else { return false }
            if access.visible.permits(position.raw) { return true }
            if case .state = referrer, try includesState(at: position, access) { return true }
            return try isDelivered(position, in: access.rows)
                || isReported(position, in: access.rows)
        }
    }

    /// Returns whether the reader receives an event as room state, although not in the timeline.
    private func includesState(at position: StreamPosition, _ access: RoomAccess) throws -> Bool {
        let rows = access.rows
        guard let slot = try rows.reader[rows.reader.keys.stateLog(rows.room.number, position)]
        else {
            return false
        }
        func isInEffect(at point: StreamPosition) throws -> Bool {
            try rows.reader.state(slot.type, slot.stateKey, in: rows.room, at: point)?.position
                == position
        }
        if access.visible.mayEnter,
            try access.state(slot.type, slot.stateKey, before: position.next)?.position
                == position.raw
        {
            return true
        }
        let isAvatar = slot.type == "m.room.avatar"
        // An invitation keeps the avatars that the room and the inviter had at that time.
        if [.invite, .knock].contains(access.visible.membership),
            let invitation = access.memberships.last.map({ StreamPosition($0.position) }),
            try isInEffect(at: invitation)
        {
            if isAvatar { return true }
            let inviter = try rows.reader.event(at: invitation, in: rows.room)?.event.sender
            if slot.type == "m.room.member", slot.stateKey.raw == inviter?.raw { return true }
        }
        guard try isInEffect(at: .end) else { return false }
        if isAvatar || Self.imagePacks.contains(slot.type), try mayPreview(rows) { return true }
        return try isDelivered(.end, in: rows)
    }

    private func mayPreview(_ rows: RoomRows) throws -> Bool {
        if try rows.reader.head(rows.room)?.isPublic == true, try !view.isExternal(reader.userID) {
            return true
        }
        return try view.publicSummary(of: rows.roomID).map {
            try view.mayPreview(of: $0, reader.userID)
        }
            ?? false
    }

    /// Returns whether the reader is an application service that receives the event.
    private func isDelivered(_ position: StreamPosition, in rows: RoomRows) throws -> Bool {
        try reader.service.map {
            try NamespaceFilter($0).covers(rows, at: position, isExamined: false, view)
        } ?? false
    }

    /// Returns whether the reader is a moderator, and another user has reported the event.
    private func isReported(_ position: StreamPosition, in rows: RoomRows) throws -> Bool {
        guard reader.isModerator else { return false }
        return try rows.reader.reports(of: ByteString(rows.roomID)).contains { report in
            try report.userID != reader.userID
                && report.eventID.flatMap { try rows.reader.location(of: $0) }?.position == position
        }
    }
}
