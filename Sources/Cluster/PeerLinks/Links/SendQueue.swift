import Encryption
import NIOCore
import Partitions
import Synchronization

/// A bounded queue of messages for one connection, filled from any thread and drained by its event
/// loop.
///
/// Messages are dropped if the queue is full or the peer is unreachable. The protocols that use it
/// are responsible for retries.
final class SendQueue: Sendable {
    private struct QueuedMessage: Sendable {
        var bytes: [UInt8]
        var isSecret: Bool
    }

    private struct State: Sendable {
        var messages: [QueuedMessage] = []
        var next = 0
        /// The size of the queued messages and of the last dequeued batch, which counts as unsent
        /// until the next `take`.
        var bytes = 0
        var takenBytes = 0
        var isOpen = false
        /// Whether the event loop is idle and must be woken for a new message.
        var needsWakeUp = true
        var counters = SendQueueCounters()
    }

    private let bytesMax: Int
    private let compresses: Bool
    private let state = Mutex(State())

    /// Creates a closed queue.
    ///
    /// - Parameter compresses: Whether to try to compress batches of frames.
    init(bytesMax: Int, compresses: Bool = true) {
        self.bytesMax = bytesMax
        self.compresses = compresses
    }

    /// Queues a message and returns whether the event loop must be woken.
    func put(_ message: PeerMessage) -> Bool {
        // Checking first avoids encoding a message that would be dropped.
        let hasRoom = state.withLock { state in
            let hasRoom = state.isOpen && state.bytes < bytesMax
            if !hasRoom { state.counters.dropped += 1 }
            return hasRoom
        }
        guard hasRoom else { return false }
        var queued = QueuedMessage(bytes: message.encoded, isSecret: message.isSecret)
        let count = queued.bytes.count
        return state.withLock { state in
            // An empty queue accepts a message that exceeds the limit, which could otherwise never
            // be sent.
            guard state.isOpen, state.bytes == 0 || state.bytes + count <= bytesMax else {
                state.counters.dropped += 1
                if queued.isSecret { Cipher.wipe(&queued.bytes) }
                return false
            }
            state.messages.append(queued)
            state.bytes += count
            defer { state.needsWakeUp = false }
            return state.needsWakeUp
        }
    }

    /// Dequeues messages as frames until they total at least `bytes`. If the queue is empty,
    /// returns nil, and the next `put` wakes the event loop.
    func take(atLeast bytes: Int) -> (frames: ByteBuffer, isSecret: Bool)? {
        var messages = state.withLock { state in
            state.bytes -= state.takenBytes
            state.takenBytes = 0
            let first = state.next
            while state.next < state.messages.count, state.takenBytes < bytes {
                state.takenBytes += state.messages[state.next].bytes.count
                state.next += 1
            }
            // Messages are moved instead of copied, so that wiping a secret clears its only buffer.
            let taken = (first..<state.next).map { position in
                var queued = QueuedMessage(bytes: [], isSecret: false)
                swap(&queued, &state.messages[position])
                return queued
            }
            if state.next == state.messages.count {
                state.messages.removeAll(keepingCapacity: state.next <= 1_024)
                state.next = 0
            } else if state.next >= 1_024 {
                state.messages.removeFirst(state.next)
                state.next = 0
            }
            state.needsWakeUp = taken.isEmpty
            state.counters.sent += UInt64(taken.count)
            return taken
        }
        guard !messages.isEmpty else { return nil }
        let total = messages.reduce(0) { $0 + $1.bytes.count + Frame.headBytes }
        var frames = ByteBufferAllocator().buffer(capacity: total)
        var isSecret = false
        for position in messages.indices {
            Frame.writeHead(.message, bodyBytes: messages[position].bytes.count, to: &frames)
            frames.writeBytes(messages[position].bytes)
            guard messages[position].isSecret else { continue }
            isSecret = true
            Cipher.wipe(&messages[position].bytes)
        }
        // Compression would leave a copy of the keys in another buffer.
        if compresses, !isSecret { frames = Frame.compressed(frames) }
        let sentBytes = UInt64(frames.readableBytes)
        state.withLock { $0.counters.sentBytes += sentBytes }
        return (frames, isSecret)
    }

    /// Starts accepting messages for a connection that is being established or is open.
    func open() { state.withLock { $0.isOpen = true } }

    /// Drops all queued messages, and later ones until the queue is reopened.
    func close() {
        state.withLock { state in
            state.isOpen = false
            state.needsWakeUp = true
            state.counters.dropped += UInt64(state.messages.count - state.next)
            for index in state.messages.indices where state.messages[index].isSecret {
                Cipher.wipe(&state.messages[index].bytes)
            }
            state.messages = []
            state.next = 0
            state.bytes = 0
            state.takenBytes = 0
        }
    }

    var counters: SendQueueCounters {
        state.withLock { state in
            var counters = state.counters
            counters.waitingBytes = state.bytes
            return counters
        }
    }
}

/// The statistics of one `SendQueue`.
package struct SendQueueCounters: Sendable {
    package var sent: UInt64 = 0
    /// The bytes sent, after compression and before TLS.
    package var sentBytes: UInt64 = 0
    package var dropped: UInt64 = 0
    package var waitingBytes = 0
}
