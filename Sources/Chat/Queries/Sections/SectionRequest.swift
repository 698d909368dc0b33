import MatrixModel
import MatrixRules
import Primitives
import Sync

/// The part of a room that a sync response covers, as log indexes of the room's partition.
struct SectionWindow: Sendable {
    /// The exclusive start. Nil if the room is new to the client, which then receives the full
    /// state and the newest events.
    var since: LogIndex?
    /// The inclusive end.
    var until: LogIndex
    /// The size limit of the timeline's events. The first event is always sent.
    var timelineBytes: Int
}

/// A request for one room's section of a sync.
///
/// The section depends only on these plain values and on the rows of the room's partition up to the
/// end of the window. A node without a replica of the room could therefore get an identical section
/// from another node. The caller adds the account data, which is in the account's partition.
struct SectionRequest: Sendable {
    enum ReaderMembership: Sendable {
        /// The user is joined, according to the account's partition.
        ///
        /// - Parameter position: The position of the corresponding member event.
        case joined(position: UInt64)
        /// The user was a member, or was only invited, until the event at `last`.
        case left(last: UInt64, wasIn: Bool)
    }

    var roomID: RoomID
    var requester: Requester
    var membership: ReaderMembership
    var window: SectionWindow
    var filter: SharedFilter
    /// Whether to send the full state regardless of the window.
    var fullState = false
    /// The push rules for the unread counts, and the ignore list.
    var preferences: AccountCache.NotificationPreferences
    /// The users who are typing, if that has changed.
    var typing: [UserID]?
    /// Whether the section is needed even if it is empty, because the caller has other data for the
    /// room.
    var isExpected = false

    /// Whether a section is needed even if the room has no new activity.
    var isWanted: Bool { isExpected || typing != nil || fullState }

    var emptySection: RoomSection {
        RoomSection(roomID: roomID, previousBatch: "", form: filter.stateForm)
    }
}
