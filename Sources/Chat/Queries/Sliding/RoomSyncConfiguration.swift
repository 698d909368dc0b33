import Primitives
import Sync
import Synchronization

/// The `required_state` and `timeline_limit` of a sliding sync room. Requests with equal values
/// share one instance and its cached output.
final class RoomSyncConfiguration: Sendable {
    let detail: SlidingSyncParameters.Detail
    let digest: SentRooms.SentConfiguration
    let box: SharedFilter

    init(_ detail: SlidingSyncParameters.Detail) {
        self.detail = detail
        digest = SentRooms.SentConfiguration(detail)
        var (timeline, state, ephemeral) = (EventFilter(), EventFilter(), EventFilter())
        timeline.limit = detail.timelineLimit
        state.lazyLoadMembers = detail.required.isLazy
        // Receipts and typing are sent by their own extensions.
        ephemeral.types = TypeList([])
        let filter = SyncFilter(timeline: timeline, state: state, ephemeral: ephemeral)
        let bytes = detail.required.entries.reduce(0) { bytes, entry in
            entry.stateKeys.reduce(bytes + entry.type.utf8.count) { $0 + $1.utf8.count }
        }
        box = SharedFilter(filter, .required, detail.required, bytes: bytes)
    }
}

/// A cache that interns `RoomSyncConfiguration` values.
final class RoomSyncConfigurationCache: Sendable {
    private struct Table: Sendable {
        var configurations = GenerationalCache<SlidingSyncParameters.Detail, RoomSyncConfiguration>(
            max: 1_024
        )
        /// The required states by the digest that position tokens contain.
        var states = GenerationalCache<UInt64, RequiredState>(max: 1_024)
    }

    private let table = Mutex(Table())

    func configuration(for detail: SlidingSyncParameters.Detail) -> RoomSyncConfiguration {
        if let known = table.withLock({ $0.configurations.find(detail) }) { return known }
        let made = RoomSyncConfiguration(detail)
        table.withLock { table in
            table.configurations.keep(made, detail)
            table.states.keep(detail.required, made.digest.state)
        }
        return made
    }

    /// Returns whether a room that was sent with one configuration already includes everything that
    /// `wanted` requires. Returns false if this node does not know the digest, and the room is then
    /// sent again.
    func covers(_ sent: SentRooms.SentConfiguration, _ wanted: RoomSyncConfiguration) -> Bool {
        guard sent != wanted.digest else { return true }
        guard sent.timelineLimit >= wanted.digest.timelineLimit else { return false }
        return sent.state == wanted.digest.state
            || table.withLock { $0.states.find(sent.state) }?.covers(wanted.detail.required) == true
    }

    func removeAll() {
        table.withLock { table in
            table.configurations.removeAll()
            table.states.removeAll()
        }
    }
}
