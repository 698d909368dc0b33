import Homeserver
import MatrixModel
import MatrixRules
import Primitives
import Sync

/// The shared part of a room's section in an initial sync, read and decrypted once for all users
/// who sync before the room's next event. After a migration, or a client release that resets its
/// sync, all users do so at once.
///
/// The section is the one that a continuous member receives. Users who may not see all of it, or
/// who have an ignore list, read the rows instead.
final class InitialSyncRoom: Sendable {
    /// The room's row, which never changes.
    let room: RoomRow
    /// The room's head when the section was read. The next event makes the section stale.
    let head: RoomHeadRow
    /// A log index up to which `head` includes all changes.
    let index: LogIndex
    /// The section without the reader-specific parts: the reader's member event, heroes, receipts
    /// and unread counts.
    let section: RoomSection
    /// The state is as of immediately before this position.
    let stateEnd: StreamPosition
    /// The oldest event that was examined, or zero if all were. A reader who may not see it has a
    /// different timeline.
    let lowest: StreamPosition
    /// The size of the timeline's events in a response.
    let timelineBytes: Int
    /// The positions of the redactions of state events, which may not be visible to every reader.
    let redactions: [UInt64]
    let visibilities: [VisibilityTimeline.Change<HistoryVisibility>]
    /// Nil for a large room, in which each reader's memberships are read from the rows.
    let stateHistory: StateHistory?
    /// The users whose member events are in the state, or nil if no member events are added per
    /// reader.
    let includedMembers: Set<UserID>?
    /// The candidates for heroes, or nil if the room has a name.
    let firstMembers: [(userID: UserID, isPresent: Bool)]?
    /// The member events of the candidates, if the section includes them.
    let heroes: [UserID: EventExtras]
    /// The room context for push rules.
    let pushContext: UnreadCounter.Room

    init(
        room: RoomRow,
        head: RoomHeadRow,
        index: LogIndex,
        section: RoomSection,
        stateEnd: StreamPosition,
        lowest: StreamPosition,
        visibilities: [VisibilityTimeline.Change<HistoryVisibility>],
        stateHistory: StateHistory?,
        includesMembers: Bool,
        firstMembers: [(userID: UserID, isPresent: Bool)]?,
        heroes: [UserID: EventExtras],
        pushContext: UnreadCounter.Room
    ) {
        self.room = room
        self.head = head
        self.index = index
        self.section = section
        self.stateEnd = stateEnd
        self.lowest = lowest
        self.visibilities = visibilities
        self.stateHistory = stateHistory
        self.firstMembers = firstMembers
        self.heroes = heroes
        self.pushContext = pushContext
        timelineBytes = section.timeline.reduce(0) { $0 + $1.event.members.count }
        redactions = (section.state + heroes.values).compactMap { $0.redactedBecause?.position }
        includedMembers = includesMembers ? Set(section.state.compactMap(\.event.member)) : nil
    }

    /// The position of the room's last event.
    var last: StreamPosition { head.lastPosition }

    /// The approximate memory size in bytes.
    var cost: Int {
        let base = 2_048 + (stateHistory?.cost ?? 0)
        return (section.timeline + section.state + heroes.values).reduce(base) { cost, extras in
            cost + extras.event.cost + (extras.replaced?.cost ?? 0)
                + (extras.redactedBecause?.cost ?? 0)
        }
    }
}

/// The public receipts of a room, serialised once for all initial syncs.
struct PublicReceipts: Sendable {
    /// The log index of the last change to any receipt in the room.
    let lastReceipt: LogIndex
    let events: [[UInt8]]
    /// The users who also have private receipts.
    let exceptions: Set<UserID>

    var cost: Int { events.reduce(256) { $0 + $1.count } + exceptions.count * 96 }
}

/// A cache of `InitialSyncRoom` values for rooms that several users have recently synced. It holds
/// decrypted content, so it must be emptied when keys are destroyed.
final class InitialSyncRoomCache: Sendable {
    struct Key: Hashable {
        let roomID: RoomID
        let filter: SharedFilter

        static func == (a: Key, b: Key) -> Bool {
            a.filter === b.filter && a.roomID == b.roomID
        }

        func hash(into hasher: inout Hasher) {
            hasher.combine(roomID)
            hasher.combine(ObjectIdentifier(filter))
        }
    }

    enum Known: Sendable {
        /// One user requested the room when this was its last event. The shared section is built on
        /// the second request.
        case requested(StreamPosition)
        case initialRoom(InitialSyncRoom)
    }

    private struct InitialSyncShard: Sendable {
        var known: CostBoundedCache<Key, Known>
        var epoch: UInt64 = 0
    }

    private let shards: Shards<InitialSyncShard>
    private let receipts: Shards<CostBoundedCache<RoomID, PublicReceipts>>

    /// - Parameter bytes: The approximate memory limit.
    init(bytes: Int) {
        // There are few shards, so that each is big enough for a large room.
        let parts = 4
        shards = Shards(
            parts,
            of: InitialSyncShard(known: CostBoundedCache(max: bytes / parts / 4 * 3))
        )
        receipts = Shards(parts, of: CostBoundedCache(max: bytes / parts / 4))
    }

    /// Returns the entry and the invalidation epoch. `keep` rejects values that were decrypted in
    /// an earlier epoch.
    func find(_ key: Key) -> (known: Known?, round: UInt64) {
        shards.withLock(of: key) { ($0.known.find(key), $0.epoch) }
    }

    func keep(_ known: Known, _ key: Key, epoch: UInt64) {
        // The key may be the only reference to a rarely used filter, so the filter counts towards
        // the cost.
        var cost = 256 + key.filter.bytes * 8
        if case .initialRoom(let initialRoom) = known { cost += initialRoom.cost }
        shards.withLock(of: key) { shards in
            guard shards.epoch == epoch else { return }
            shards.known.keep(known, key, cost: cost)
        }
    }

    func receipts(
        of roomID: RoomID,
        asOf lastReceipt: LogIndex,
        _ read: () throws -> PublicReceipts
    ) rethrows -> PublicReceipts {
        let known = receipts.withLock(of: roomID) { $0.find(roomID) }
        if let known, known.lastReceipt == lastReceipt { return known }
        let made = try read()
        receipts.withLock(of: roomID) { $0.keep(made, roomID, cost: made.cost) }
        return made
    }

    func removeAll() {
        shards.forEach { shards in
            shards.known.removeAll()
            shards.epoch += 1
        }
        receipts.forEach { $0.removeAll() }
    }
}

extension RenderedEvent {
    /// The user whose membership this event sets, or nil if it is not a member event.
    var member: UserID? {
        type == "m.room.member" ? stateKey.map { UserID(trusted: $0.raw) } : nil
    }
}
