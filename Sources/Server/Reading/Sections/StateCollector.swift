import MatrixModel
import Primitives
import Sync

/// State events of one section, each key once.
struct StateCollector {
    let filter: EventFilter
    private(set) var events: [RenderedEvent] = []
    private var places: [StateSlot: Int]?

    init(filter: EventFilter) { self.filter = filter }

    /// An event whose key is not there yet.
    mutating func add(_ event: RenderedEvent) {
        guard filter.permits(type: event.type, sender: event.sender) else { return }
        let name = name(event)
        places?[name] = events.count
        events.append(event)
    }

    /// A newer event for a key that may be there.
    mutating func replace(_ event: RenderedEvent) {
        index()
        if let place = places?[name(event)] {
            if filter.permits(type: event.type, sender: event.sender) { events[place] = event }
        } else {
            add(event)
        }
    }

    mutating func holds(_ type: ByteString, _ stateKey: ByteString) -> Bool {
        index()
        return places?[StateSlot(type.raw, stateKey.raw)] != nil
    }

    private func name(_ event: RenderedEvent) -> StateSlot {
        StateSlot(event.type.raw, event.stateKey?.raw ?? "")
    }

    /// Whole states are long and seldom looked into: indexed only when asked.
    private mutating func index() {
        guard places == nil else { return }
        var made: [StateSlot: Int] = [:]
        for (place, event) in events.enumerated() { made[name(event)] = place }
        places = made
    }
}
