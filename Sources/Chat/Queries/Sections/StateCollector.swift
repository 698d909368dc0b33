import MatrixModel
import Primitives
import Sync

/// A collection of the state events of one section, with one event per state key.
struct StateCollector {
    let filter: EventFilter
    private(set) var events: [RenderedEvent] = []
    private var indexes: [StateSlot: Int]?
    private let memory: SyncMemory.Reservation?

    init(filter: EventFilter, memory: SyncMemory.Reservation?) {
        self.filter = filter
        self.memory = memory
    }

    /// Adds an event whose state key is not in the collection yet.
    mutating func add(_ event: RenderedEvent) throws {
        guard filter.matchesAllEvents || filter.permits(event) else { return }
        try memory?.add(event.members.count)
        if indexes != nil {
            let name = name(event)
            indexes?[name] = events.count
        }
        events.append(event)
    }

    /// Adds an event, or replaces the older event with the same state key.
    mutating func replace(_ event: RenderedEvent) throws {
        index()
        if let offset = indexes?[name(event)] {
            if filter.permits(event) { events[offset] = event }
        } else {
            try add(event)
        }
    }

    mutating func contains(_ type: ByteString, _ stateKey: ByteString) -> Bool {
        if events.count < 8 {
            return events.contains { $0.stateKey == stateKey && $0.type == type }
        }
        index()
        return indexes?[StateSlot(type.raw, stateKey.raw)] != nil
    }

    private func name(_ event: RenderedEvent) -> StateSlot {
        StateSlot(event.type.raw, event.stateKey?.raw ?? "")
    }

    /// Builds the index on first use, because a full state is large and rarely searched.
    private mutating func index() {
        guard indexes == nil else { return }
        var made: [StateSlot: Int] = [:]
        for (offset, event) in events.enumerated() { made[name(event)] = offset }
        indexes = made
    }
}
