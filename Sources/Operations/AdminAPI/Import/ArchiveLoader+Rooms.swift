import ArchiveFormat
import GatewayCore
import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Projections

/// The room whose records the loader is reading.
final class ImportedRoom {
    var batch: ImportEvents
    var batchBytes = 0
    /// The place in the archive at which `batch` starts.
    var batchLocation: String
    var hasEvents = false
    var order: UInt64 = 0
    /// The time of the oldest event that retention can delete.
    var oldestMessage = WallTime.distantFuture
    var retentionEvent: StoredEvent?
    /// The error for the latest power levels, if they are invalid.
    var powerLevelsFailure: ArchiveFailure?

    init(_ batch: ImportEvents, at location: String) {
        (self.batch, batchLocation) = (batch, location)
    }
}

/// Loads `room`, `event` and `receipt` records.
extension ArchiveLoader {
    /// The size of the room state that an invitation is assumed to copy to its user's account.
    private static let invitationBytes = 16 << 10

    func beginRoom(_ fields: JSONView) throws {
        try endRoom()
        guard let version = RoomVersion(rawValue: try fields.requiredText("version")) else {
            throw archive.failure("The room version is not supported")
        }
        var batch = ImportEvents(roomID: try fields.id("room_id"), version: version)
        guard claim("room \(batch.roomID)") else { throw archive.failure("The room occurs twice") }
        batch.isPublic = try fields.flag("published") == true
        for entry in try fields.list("aliases") ?? [] {
            let text = try entry.requiredText("alias")
            guard let alias = RoomAlias(text), alias.serverName == archive.serverName,
                batch.aliases.count < 10_000, claim("alias \(text)")
            else {
                report.add(
                    .omitted,
                    "The alias is invalid, taken or beyond the limit.",
                    subject: text
                )
                continue
            }
            batch.aliases.append(
                AliasConfirmed(alias: alias, roomID: batch.roomID, creator: try entry.id("creator"))
            )
        }
        if !gateway.node.map.isShared(gateway.node.partition(of: batch.roomID)) {
            report.add(
                .notice,
                "If you add regions, the room's leader can be outside the home region. "
                    + "See `warbler guide Regions#choose-a-multi-region-topology`.",
                subject: batch.roomID.raw
            )
        }
        room = ImportedRoom(batch, at: archive.location)
    }

    func loadEvent(_ fields: JSONView) throws {
        guard let room else { throw archive.failure("An event must follow a room record") }
        let (sender, content) = (
            try account("sender", in: fields), try fields.requiredObject("content")
        )
        let bytes = try fields.json("content", limit: PDU.bytesMax)
        if let order = try fields.integer("order") {
            guard order >= room.order else { throw archive.failure("order must not decrease") }
            room.order = UInt64(order)
        }
        var event = StoredEvent(
            eventID: try fields.id("event_id"),
            type: try fields.key("type"),
            stateKey: fields.field("state_key") == nil ? nil : try fields.key("state_key"),
            sender: sender.userID,
            originServerTimestamp: try pastTime("origin_server_ts", in: fields),
            depth: 0,
            previousEvents: [],
            authEvents: [],
            contentHash: StoredEvent.contentHash(forImportOrder: room.order),
            clear: bytes,
            senderSealed: [],
            senderKeyID: sender.keyID,
            relation: Relation(of: content),
            contentSize: UInt32(bytes.count)
        )
        if event.type == "m.room.redaction", fields.field("redacts") != nil {
            event.redacts = try fields.id("redacts")
        }
        if try fields.number("origin_server_ts") > startedAt.milliseconds {
            report.add(
                .changed,
                "A time in the future became the time of the import.",
                subject: event.eventID.raw
            )
        }
        try inspectState(of: &event, content, in: room)
        if !room.batch.receipts.isEmpty { try flush(room) }
        room.batch.events.append(event)
        try grow(room, by: bytes.count)
    }

    func loadReceipt(_ fields: JSONView) throws {
        guard let room, room.hasEvents else {
            throw archive.failure("A receipt must follow its event")
        }
        let receipt = Receipt(
            userID: try account("user_id", in: fields).userID,
            type: try fields.key("type"),
            thread: fields.field("thread_id") == nil ? "" : try fields.key("thread_id"),
            eventID: try fields.id("event_id"),
            position: 0,
            timestamp: try pastTime("ts", in: fields)
        )
        guard ["m.read", "m.read.private"].contains(receipt.type) else {
            throw archive.failure("type must be m.read or m.read.private")
        }
        if !room.batch.events.isEmpty { try flush(room) }
        room.batch.receipts.append(receipt)
        try grow(room, by: 0)
    }

    func endRoom() throws {
        guard let room = room.take() else { return }
        guard room.hasEvents else {
            throw ArchiveFailure("\(room.batchLocation): The room has no events.")
        }
        if let failure = room.powerLevelsFailure { throw failure }
        if let lifetime = retention.lifetime(under: room.retentionEvent),
            room.oldestMessage < startedAt.subtracting(milliseconds: lifetime)
        {
            report.add(
                .notice,
                "The retention policy deletes old messages of the room after the import.",
                subject: room.batch.roomID.raw
            )
        }
        try flush(room)
    }

    /// Validates the state on which the server depends, and finds the key of a member's profile.
    private func inspectState(
        of event: inout StoredEvent,
        _ content: JSONView,
        in room: ImportedRoom
    ) throws {
        let isCreate = event.type == "m.room.create" && event.stateKey == ""
        guard isCreate != room.hasEvents else {
            throw archive.failure("A room must start with its only m.room.create event")
        }
        room.hasEvents = true
        guard let stateKey = event.stateKey else {
            return room.oldestMessage = min(room.oldestMessage, event.originServerTimestamp)
        }
        switch event.type {
        case "m.room.create" where isCreate:
            guard (try? CreateContent(content, sender: event.sender)) != nil else {
                throw archive.failure("The content of m.room.create is invalid")
            }
        case "m.room.power_levels" where stateKey == "":
            let isValid = (try? PowerLevels(content, in: room.batch.version)) != nil
            room.powerLevelsFailure =
                isValid
                ? nil
                : archive.failure(
                    "The power levels of \(room.batch.roomID) are invalid. Correct them at the source"
                )
        case "m.room.retention" where stateKey == "": room.retentionEvent = event
        case "m.room.member":
            guard let membership = content["membership"]?.string.flatMap({ Membership($0) }) else {
                throw archive.failure("The membership is invalid")
            }
            event.subjectKeyID = accounts[UserID(trusted: stateKey.raw)]?.keyID ?? event.senderKeyID
            if membership == .invite || membership == .knock {
                room.batchBytes += Self.invitationBytes
            }
        default: break
        }
    }

    private func grow(_ room: ImportedRoom, by contentBytes: Int) throws {
        // This overhead also keeps a batch below the number of events that a log entry can have.
        room.batchBytes += contentBytes + Self.batchBytes / 1_000
        if room.batchBytes >= Self.batchBytes { try flush(room) }
    }

    private func flush(_ room: ImportedRoom) throws {
        let (batch, id) = (room.batch, room.batch.roomID)
        guard !batch.events.isEmpty || !batch.receipts.isEmpty else { return }
        let location = "\(room.batchLocation) to \(archive.location)"
        try pipeline.submit(
            .importEvents(batch),
            to: gateway.node.partition(of: id),
            from: location
        ) { [report] result in
            guard case .text(let users) = result else { return }
            for user in users.split(separator: "\n") {
                report.add(.omitted, "The event of a receipt is missing.", subject: "\(user) \(id)")
            }
        }
        room.batch = ImportEvents(roomID: id, version: batch.version)
        (room.batchBytes, room.batchLocation) = (0, archive.location)
    }
}
