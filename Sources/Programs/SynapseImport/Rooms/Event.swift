import Encryption
import MatrixModel
import MatrixRules
import Primitives

/// An event without the content that Synapse removes when a client reads the event.
struct Event {
    var id: EventID
    let type: String
    /// The type and the state key of a state event.
    let slot: StateSlot?
    let sender: UserID
    var content: [UInt8]
    /// The `origin_server_ts`, or nil to use that of the preceding event.
    var timestamp: Int64?
    /// Synapse's `stream_ordering`, which is negative for history from another server.
    var order: Int64 = 0
    var depth: Int64 = 0
    /// The `prev_events`.
    var parents: [EventID] = []
    /// The key of Synapse's state after the event, or nil for an outlier or an inserted event.
    var stateGroup: Int64?
    var relatesTo: EventID?
    var redacts: EventID?
    /// Whether the event is outside Synapse's timeline, for example after a history purge.
    var isOutlier = false
    /// The reason why the event must not be imported.
    var omission: String?
    /// The ways in which the imported event differs from what Synapse shows.
    var changes: [String] = []

    /// Returns a string in the content.
    func text(_ key: String) -> String? {
        (try? JSONDocument(parsing: content))?.root[key]?.string
    }

    var membership: String? { slot?.type == "m.room.member" ? text("membership") : nil }

    var historyVisibility: HistoryVisibility {
        HistoryVisibility(orShared: text("history_visibility"))
    }

    /// The reason why neither the event nor a copy of it can be imported.
    var defect: String? {
        if UserID(sender.raw) == nil || type.utf8.count > identifierBytesMax
            || slot?.key.utf8.count ?? 0 > identifierBytesMax
            || (type == "m.room.member" && UserID(slot?.key ?? "") == nil)
        {
            return "The sender, the type or the state key of the event is invalid."
        }
        if type == "org.matrix.dummy_event" || type == "m.room.aliases" {
            return "Synapse does not show events of this type in the timeline."
        }
        return nil
    }
}

extension Event {
    /// Creates a state event that Synapse does not have. Its ID is the digest of `name`, so it is
    /// the same in every conversion and reveals nothing about the content.
    init(
        insertedAs name: String,
        in slot: StateSlot,
        sender: UserID,
        content: [UInt8],
        reason: String
    ) {
        self.init(
            id: EventID(referenceHash: Digest(of: Array(name.utf8)).bytes),
            type: slot.type,
            slot: slot,
            sender: sender,
            content: content,
            changes: [reason]
        )
    }
}
