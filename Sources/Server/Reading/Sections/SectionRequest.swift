import MatrixModel
import MatrixRules
import Primitives
import Sync

/// What part of a room an answer tells, in log indexes of the room's partition.
struct SectionWindow: Sendable {
    /// After this one; nil when the room is new to the client, which gets its whole state and the
    /// newest events.
    var since: LogIndex?
    /// Up to and with this one.
    var until: LogIndex
    /// What the timeline's events may take in the answer; the first is always told.
    var timelineBytes: Int
    /// No receipt of the room changed in it, as the feed knows.
    var hasNoReceipts = false
}

/// One room's section of a sync, asked for: plain values, and with the rows of the room's partition
/// up to the window's end all that the section depends on. So a node without a replica of the room
/// can ask one that has it, and gets the section it would have made itself.
///
/// What the account's partition knows, its items of account data, is added by whoever asks.
struct SectionRequest: Sendable {
    enum Standing: Sendable {
        /// In the room, as their account has it.
        /// - Parameter position: Of the member event that this rests on.
        case joined(position: UInt64)
        /// Was in it up to the event at `last`, or was only invited.
        case left(last: UInt64, wasIn: Bool)
    }

    var roomID: RoomID
    var requester: Requester
    var standing: Standing
    var window: SectionWindow
    var filter: FilterBox
    /// The whole state, whatever the window.
    var fullState = false
    /// By these the unread events are counted, and what is not wanted is left out.
    var wishes: AccountCache.Wishes
    /// Who types, if that is news.
    var typing: [UserID]?
    /// Something of the room is told beside this: the section is wanted even when it is empty.
    var isExpected = false

    /// There is something to say even where nothing happened in the room.
    var isWanted: Bool { isExpected || typing != nil || fullState }

    var emptySection: RoomSection {
        RoomSection(roomID: roomID, previousBatch: "", form: filter.stateForm)
    }
}
