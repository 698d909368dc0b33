import Homeserver
import MatrixModel
import Primitives
import Projections
import Sync

/// A renderer that decrypts event rows, converts them to the client format and caches the results.
package final class EventRenderer: Sendable {
    let decryptor: EventDecryptor
    let cache: EventCache
    /// For recently read state events, the position of the event that each one replaced, or zero if
    /// there is none. Redaction and expiry do not change these positions.
    let replacedPositions: Shards<GenerationalCache<EventCache.Key, StreamPosition>>
    private let failed: @Sendable (any Error) -> Void

    /// - Parameter failed: Called for each event that fails to decrypt.
    package init(
        decryptor: EventDecryptor,
        cacheBytes: Int,
        failed: @escaping @Sendable (any Error) -> Void
    ) {
        self.decryptor = decryptor
        self.failed = failed
        // With an eighth of the bytes, there are about as many positions as cached events.
        let positionBytes = cacheBytes / 8
        cache = EventCache(bytes: cacheBytes - positionBytes)
        replacedPositions = Shards(16, of: GenerationalCache(max: max(16, positionBytes / 64 / 16)))
    }

    /// Drops the cached keys and events. Call this when keys have been destroyed.
    package func clearCaches() {
        decryptor.clearKeyCache()
        cache.removeAll()
        replacedPositions.forEach { $0.removeAll() }
    }

    /// Renders a stored event, using the cache if possible.
    ///
    /// - Parameter bytes: The stored event, which is valid only during the call.
    /// - Parameter thread: Returns the root of the thread that contains the target of a relation.
    func render(
        _ bytes: UnsafeRawBufferPointer,
        at position: StreamPosition,
        in partition: PartitionID,
        roomID: RoomID,
        version: RoomVersion?,
        thread: (Relation) throws -> EventID?
    ) throws -> RenderedEvent {
        let key = EventCache.Key(partition: partition.raw, position: position.raw)
        if let known = cache.find(key, rowBytes: bytes.count) {
            guard known.threadRoot != nil, !known.namesThread else { return known }
            // An edit or a reaction leaves its thread when its target expires.
            if try EventRow(Array(bytes)[...]).relation.flatMap(thread) != nil { return known }
        }
        let epoch = cache.epoch(key)
        let row = try EventRow(Array(bytes)[...])
        let event = try render(
            row,
            at: position,
            roomID: roomID,
            version: version,
            threadRoot: row.relation.flatMap(thread)
        )
        cache.keep(event, key, rowBytes: bytes.count, epoch: epoch)
        return event
    }

    /// Renders an event without caching it, for copies of events that are stored outside their
    /// room's timeline.
    func render(
        _ row: EventRow,
        at position: StreamPosition,
        roomID: RoomID,
        version: RoomVersion?,
        threadRoot: EventID? = nil
    ) throws -> RenderedEvent {
        let decrypted = try decrypt(row, roomID: roomID, version: version)
        return RenderedEvent(
            position: position.raw,
            eventID: row.eventID,
            type: row.type,
            stateKey: row.stateKey,
            sender: row.sender,
            timestamp: row.timestamp,
            receivedAt: row.arrival?.receivedAt,
            timelineTime: row.arrival?.timelineTime,
            redacts: row.redacts,
            redactedBy: row.redactedBy,
            threadRoot: threadRoot,
            namesThread: row.relation?.kind == Relation.thread,
            device: row.device,
            transactionID: row.transactionID,
            isErased: decrypted.isErased,
            content: decrypted.content
        )
    }

    /// Decrypts an event, and treats corrupt content as erased. Such an event will never decrypt,
    /// so an error would block its readers permanently.
    private func decrypt(
        _ row: EventRow,
        roomID: RoomID,
        version: RoomVersion?
    ) throws -> EventDecryptor.DecryptedContent {
        do {
            return try decryptor.decrypt(row, roomID: roomID, version: version)
        } catch let failure as ReadFailure {
            guard case .decryptionFailed = failure else { throw failure }
            failed(failure)
            return EventDecryptor.DecryptedContent(
                content: try decryptor.redactedContent(of: row, version: version),
                isErased: true
            )
        }
    }
}
