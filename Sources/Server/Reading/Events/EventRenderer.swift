import Keyspace
import Homeserver
import MatrixModel
import Primitives
import Sync

/// Turns rows into events as clients see them: opens, writes, and keeps what it made.
package final class EventRenderer: Sendable {
    let opener: EventOpener
    let cache: EventCache
    private let failed: @Sendable (any Error) -> Void

    /// - Parameter failed: told of each event that does not open.
    package init(
        opener: EventOpener,
        cacheBytes: Int,
        failed: @escaping @Sendable (any Error) -> Void
    ) {
        self.opener = opener
        self.failed = failed
        cache = EventCache(bytes: cacheBytes)
    }

    /// Call it when keys were destroyed.
    package func forgetEverything() {
        opener.forgetKeys()
        cache.removeAll()
    }

    /// - Parameters:
    ///   - bytes: a stored event; valid during the call only.
    ///   - thread: finds the root of the thread that what an event relates to is in.
    func render(
        _ bytes: UnsafeRawBufferPointer,
        at position: StreamPosition,
        in partition: PartitionID,
        roomID: RoomID,
        version: RoomVersion?,
        thread: (Relation) throws -> EventID?
    ) throws -> RenderedEvent {
        let key = EventCache.Key(partition: partition.raw, position: position.raw)
        if let known = cache.find(key, rowBytes: bytes.count) { return known }
        let round = cache.round(key)
        let row = try EventRow(Array(bytes)[...])
        let event = try render(
            row,
            at: position,
            roomID: roomID,
            version: version,
            threadRoot: row.relation.flatMap(thread)
        )
        cache.keep(event, key, rowBytes: bytes.count, round: round)
        return event
    }

    /// Not kept: for copies of events outside their room's timeline.
    func render(
        _ row: EventRow,
        at position: StreamPosition,
        roomID: RoomID,
        version: RoomVersion?,
        threadRoot: EventID? = nil
    ) throws -> RenderedEvent {
        let opened = try open(row, roomID: roomID, version: version)
        return RenderedEvent(
            position: position.raw,
            eventID: row.eventID,
            type: row.type,
            stateKey: row.stateKey,
            sender: row.sender,
            timestamp: row.timestamp,
            redacts: row.redacts,
            redactedBy: row.redactedBy,
            threadRoot: threadRoot,
            namesThread: row.relation?.kind == Relation.thread,
            device: row.device,
            transactionID: row.transactionID,
            isErased: opened.isErased,
            content: opened.content
        )
    }

    /// Damage costs the event that it hit, and no other: it will never open, and whoever waited for it
    /// would wait for ever.
    private func open(
        _ row: EventRow,
        roomID: RoomID,
        version: RoomVersion?
    ) throws -> EventOpener.Opened {
        do {
            return try opener.open(row, roomID: roomID, version: version)
        } catch let failure as ReadFailure {
            guard case .doesNotOpen = failure else { throw failure }
            failed(failure)
            return EventOpener.Opened(
                content: try opener.rest(of: row, version: version),
                isErased: true
            )
        }
    }
}
