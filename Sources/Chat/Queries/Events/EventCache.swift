import Primitives
import Sync
import Synchronization

/// A cache of decrypted events, shared by all readers and bounded by bytes.
///
/// An entry is valid only for a row of the same length. A redaction shortens the row, because an
/// event ID replaces the encrypted part of at least 55 bytes, so a stale entry does not match.
/// Destroying a key empties the whole cache.
///
/// Each shard has two generations. An entry that was used since the last rotation survives the next
/// one.
package final class EventCache: Sendable {
    struct Key: Hashable {
        let partition: UInt16
        let position: UInt64
    }

    private struct Entry {
        let event: RenderedEvent
        let rowBytes: Int
    }

    private struct Shard: Sendable {
        var young: [Key: Entry] = [:]
        var old: [Key: Entry] = [:]
        var youngBytes = 0
        var epoch: UInt64 = 0
    }

    private static let shardCount = 16
    private let shards: [ShardBox]
    private let shardBytes: Int

    private final class ShardBox: Sendable {
        let shard = Mutex(Shard())
    }

    /// - Parameter bytes: The approximate memory limit.
    package init(bytes: Int) {
        shards = (0..<Self.shardCount).map { _ in ShardBox() }
        shardBytes = max(4_096, bytes / Self.shardCount / 2)
    }

    private func box(_ key: Key) -> ShardBox {
        shards[Int(truncatingIfNeeded: key.position ^ key.position >> 10) & (Self.shardCount - 1)]
    }

    func find(_ key: Key, rowBytes: Int) -> RenderedEvent? {
        box(key).shard.withLock { shard in
            if let entry = shard.young[key] {
                return entry.rowBytes == rowBytes ? entry.event : nil
            }
            guard let entry = shard.old[key], entry.rowBytes == rowBytes else { return nil }
            insert(entry, key, into: &shard)
            return entry.event
        }
    }

    /// Returns the invalidation epoch. Read it before decrypting, because `keep` rejects events
    /// that were decrypted in an earlier epoch.
    func epoch(_ key: Key) -> UInt64 { box(key).shard.withLock { $0.epoch } }

    func keep(_ event: RenderedEvent, _ key: Key, rowBytes: Int, epoch: UInt64) {
        box(key).shard.withLock { shard in
            guard shard.epoch == epoch else { return }
            insert(Entry(event: event, rowBytes: rowBytes), key, into: &shard)
        }
    }

    private func insert(_ entry: Entry, _ key: Key, into shard: inout Shard) {
        if shard.youngBytes + entry.event.cost > shardBytes {
            shard.old = shard.young
            shard.young = [:]
            shard.youngBytes = 0
        }
        if let replaced = shard.young.updateValue(entry, forKey: key) {
            shard.youngBytes -= replaced.event.cost
        }
        shard.youngBytes += entry.event.cost
    }

    /// Removes all entries and prevents events that are being decrypted from being cached.
    package func removeAll() {
        for box in shards {
            box.shard.withLock {
                $0.young = [:]
                $0.old = [:]
                $0.youngBytes = 0
                $0.epoch += 1
            }
        }
    }
}
