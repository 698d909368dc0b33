import ArchiveFormat
import MatrixModel
import Primitives

/// A reader of one room's events.
///
/// Synapse's tables still contain redacted, erased and expired content, so the reader applies the
/// rules with which Synapse hides that content.
struct EventReader {
    private static let contentBytesMax = 65_536

    let room: RoomID
    let version: RoomVersion
    /// The current state. It is empty if no local user is in the room.
    private(set) var currentState: [StateSlot: EventID] = [:]

    private let database: any Database
    private let query: String
    private let oldestTimestamp: Int64

    /// - Parameter lifetime: The age in milliseconds from which Synapse hides messages.
    init(_ source: Source, room: RoomID, version: RoomVersion, lifetime: Int64?) throws {
        (self.room, self.version, database) = (room, version, source.database)
        query = Self.query(source)
        oldestTimestamp = lifetime.map { source.nowMilliseconds - max($0, 0) } ?? .min
        try source.database.forEach(
            "SELECT * FROM current_state_events WHERE room_id = $1",
            room.raw
        ) {
            currentState[$0.slot] = $0.id("event_id") as EventID
        }
    }

    /// Calls `body` for all events in timeline order.
    func forEach(_ body: (Event) throws -> Void) throws {
        // History from other servers was stored in the order in which Synapse fetched it.
        for range in ["< 0 ORDER BY e.depth,", ">= 0 ORDER BY"] {
            let filter = "e.room_id = $1 AND e.stream_ordering \(range) e.stream_ordering"
            try database.forEach("\(query) WHERE \(filter)", room.raw) { try body(event(from: $0)) }
        }
    }

    func event(_ id: EventID) throws -> Event {
        guard let row = try database.first("\(query) WHERE e.event_id = $1", id.raw) else {
            throw inconsistency("The state event \(id) is missing")
        }
        return event(from: row)
    }

    func inconsistency(_ problem: String) -> ArchiveFailure {
        ArchiveFailure(
            "Synapse's data of the room \(room) is inconsistent. \(problem). "
                + "Block the room with Synapse's admin API, so that the import omits it."
        )
    }

    private static func query(_ source: Source) -> String {
        func server(_ event: String) -> String {
            "substr(\(event).sender, \(source.database.positionFunction)(\(event).sender, ':'))"
        }
        // The redaction `r` needs a recheck if its sender lacked the power level. It then applies
        // only to an event from the sender's own server.
        func applies(to target: String) -> String {
            """
            \(target).type <> 'm.room.create' AND (NOT r.recheck OR EXISTS (
                SELECT 1 FROM events x JOIN event_json xj USING (event_id)
                WHERE x.event_id = r.event_id AND x.room_id = \(target).room_id
                AND x.rejection_reason IS NULL AND (\(server("x")) = \(server(target))
                    OR replace(xj.internal_metadata, ' ', '') NOT LIKE '%"recheck_redaction":true%')))
            """
        }
        return """
            SELECT e.event_id, e.type, e.state_key, e.sender, e.origin_server_ts, e.stream_ordering,
                e.depth, e.outlier, j.json, j.internal_metadata,
                (SELECT state_group FROM event_to_state_groups x WHERE x.event_id = e.event_id
                    AND NOT e.outlier) AS state_group,
                EXISTS (SELECT 1 FROM rejections x WHERE x.event_id = e.event_id) AS is_rejected,
                EXISTS (SELECT 1 FROM erased_users x WHERE x.user_id = e.sender) AS is_erased,
                EXISTS (SELECT 1 FROM redactions r WHERE r.redacts = e.event_id
                    AND \(applies(to: "e"))) AS is_redacted,
                EXISTS (SELECT 1 FROM room_ban_redactions x
                    WHERE x.room_id = e.room_id AND x.user_id = e.sender
                    AND (x.redact_end_ordering IS NULL OR e.stream_ordering < x.redact_end_ordering))
                OR EXISTS (SELECT 1 FROM event_expiry x WHERE x.event_id = e.event_id
                    AND x.expiry_ts <= \(source.nowMilliseconds)) AS is_emptied,
                (SELECT 1 FROM event_relations l JOIN events t ON t.event_id = l.relates_to_id
                    JOIN redactions r ON r.redacts = t.event_id
                    WHERE l.event_id = e.event_id AND l.relation_type = 'm.replace'
                    AND \(applies(to: "t")) LIMIT 1) AS edits_redacted,
                CASE WHEN e.type = 'm.room.redaction' THEN (
                    SELECT r.redacts FROM redactions r JOIN events t ON t.event_id = r.redacts
                    WHERE r.event_id = e.event_id AND t.room_id = e.room_id
                    AND t.rejection_reason IS NULL AND \(applies(to: "t"))) END AS redacts,
                CASE WHEN e.type = 'm.room.member' THEN (
                    SELECT membership FROM room_memberships x WHERE x.event_id = e.event_id)
                END AS membership
            FROM events e LEFT JOIN event_json j ON j.event_id = e.event_id
            """
    }

    private func event(from row: Row) -> Event {
        let json = row.json("json")
        // In room versions 1 and 2, a parent is a pair of an ID and a hash.
        let parents = json?["prev_events"]?.elements.compactMap { parent in
            (Array(parent.elements).first ?? parent).string.flatMap { EventID($0) }
        }
        var event = Event(
            id: row.id("event_id"),
            type: row["type"],
            slot: row.bytes("state_key") == nil ? nil : row.slot,
            sender: row.id("sender"),
            content: [],
            timestamp: row.integer("origin_server_ts"),
            order: row.integer("stream_ordering") ?? 0,
            depth: row.integer("depth") ?? 0,
            parents: parents ?? [],
            stateGroup: row.integer("state_group"),
            relatesTo: json?["content"]?["m.relates_to"]?["event_id"]?.string.flatMap {
                EventID($0)
            },
            redacts: EventID(row["redacts"]),
            isOutlier: row.flag("outlier")
        )
        event.omission = omission(of: event, row)
        var isEmptied = row.flag("is_redacted")
        if !isEmptied, event.type != "m.room.create", row.flag("is_emptied") {
            isEmptied = true
            event.changes.append("The content was removed by a ban or by its own expiry date.")
        } else if !isEmptied, row.flag("is_erased") {
            let isCurrent =
                event.slot.map { $0 == StateSlot("m.room.create") || currentState[$0] == event.id }
                ?? false
            isEmptied = !isCurrent || event.type == "m.room.member"
            event.changes.append(
                isEmptied
                    ? "The content of an erased user's event is removed for all readers."
                    : "An erased user's event keeps its content, because it is current room state."
            )
        }
        if let stored = json?["content"], stored.isObject,
            let whole = try? stored.canonical(strict: false),
            let content = isEmptied
                ? try? version.redactedContent(type: event.type, content: whole) : whole,
            content.count <= Self.contentBytesMax
        {
            event.content = content
            event.removeInvalidPowers(in: version)
        } else {
            event.content = substitute(for: row).serialized()
            event.changes.append(
                "The content is removed, because it is too large or not valid JSON."
            )
        }
        return event
    }

    private func omission(of event: Event, _ row: Row) -> String? {
        if row.flag("is_rejected") || row.json("internal_metadata")?["soft_failed"]?.bool == true {
            return "Synapse rejected or soft-failed the event."
        }
        if let defect = event.defect { return defect }
        guard event.slot == nil else { return nil }
        if event.isOutlier { return TimelineWriter.purged }
        if event.timestamp ?? 0 < oldestTimestamp {
            return "The event has expired under Synapse's retention policy."
        }
        if event.type == "m.room.redaction" {
            return event.redacts == nil ? "Synapse did not apply the redaction." : nil
        }
        return row.flag("edits_redacted") ? "The event edits a redacted message." : nil
    }

    /// Returns a replacement for unreadable content that keeps the room usable and private.
    private func substitute(for row: Row) -> JSONValue {
        switch row["type"] {
        case "m.room.create":
            ["creator": row.string("sender"), "room_version": .string(version.rawValue)]
        case "m.room.member": ["membership": .string(row.text("membership") ?? "leave")]
        case "m.room.history_visibility": ["history_visibility": "joined"]
        case "m.room.encryption": ["algorithm": "m.megolm.v1.aes-sha2"]
        default: [:]
        }
    }
}
