import Homeserver
import MatrixModel
import Primitives
import Queries

extension PushShard {
    /// An event for which a user's push rules have not been evaluated yet.
    struct BacklogEntry {
        let room: RoomID
        let position: StreamPosition
        /// Whether the user was joined at the time of the event, and not only invited.
        let isJoined: Bool
        var failures = 0
    }

    /// The state of one user for whom this node pushes.
    struct Session {
        let partition: PartitionID
        var reader: PushUser
        var rooms: Set<RoomID> = []
        var badge = BadgeCounter()
        var pushers: [PusherID: Pusher] = [:]
        var backlog: [BacklogEntry] = []
        /// The CPU time for which the user has not been throttled yet.
        var spentNanoseconds: UInt64 = 0
        /// Whether the change feed has skipped events since the session was loaded.
        var hasMissedChanges = false

        /// Requires a check before the queued notifications of one room, or of all rooms, are sent.
        mutating func invalidateNotifications(in room: RoomID?) {
            for id in Array(pushers.keys) { pushers[id]?.invalidateNotifications(in: room) }
        }
    }
}
