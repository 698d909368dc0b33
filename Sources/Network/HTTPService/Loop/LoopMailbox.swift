import Glibc
import NIOCore
import Synchronization

/// A queue that passes responses from other threads to one event loop, with one wake-up for many
/// messages.
final class LoopMailbox: Sendable {
    struct Message: Sendable {
        enum Content: Sendable {
            case response(HTTPResponse)
            case noResponse
            case deadline(milliseconds: Int)
            /// The next chunk of a streamed response.
            case chunk([UInt8]?)
            case bodyHasRoom
        }

        let exchange: Exchange
        let content: Content

        func deliver() {
            switch content {
            case .response(let response): exchange.deliver(response)
            case .noResponse: exchange.deliverFault()
            case .deadline(let milliseconds): exchange.schedule(afterMilliseconds: milliseconds)
            case .chunk(let chunk): exchange.onChunk?(chunk)
            case .bodyHasRoom: exchange.resumeBody()
            }
        }
    }

    private struct Box {
        var messages: [Message] = []
        var isClosed = false
    }

    let eventLoop: any EventLoop
    let counters = LoopCounters()
    private let box = Mutex(Box())

    init(_ eventLoop: any EventLoop) {
        self.eventLoop = eventLoop
    }

    func post(_ message: Message) {
        if let round = MailboxBatch.current {
            round.add(message, to: self)
        } else {
            post([message])
        }
    }

    fileprivate func post(_ messages: [Message]) {
        // Scheduling under the lock guarantees that a loop which may have stopped is not woken
        // after `close()`.
        box.withLock { box in
            guard !box.isClosed else { return }
            let isFirst = box.messages.isEmpty
            box.messages.append(contentsOf: messages)
            if isFirst { eventLoop.execute { self.drain() } }
        }
    }

    /// Discards all later messages. Called when the event loop stops.
    func close() {
        box.withLock { $0.isClosed = true }
    }

    private func drain() {
        let batch = box.withLock { box in
            let batch = box.messages
            box.messages = []
            return batch
        }
        batch.first?.exchange.context.batch {
            for message in batch { message.deliver() }
        }
    }
}

/// A thread-local buffer of mailbox messages that wakes each event loop once, at the end of the
/// batch.
///
/// Without it, a loop would wake and sleep again for each of many responses.
private final class MailboxBatch {
    private var posts: [(mailbox: LoopMailbox, parcels: [LoopMailbox.Message])] = []

    /// The thread-local storage key of the current batch.
    private static let key: pthread_key_t = {
        var key = pthread_key_t()
        let result = pthread_key_create(&key, nil)
        precondition(result == 0, "cannot create a thread-local storage key")
        return key
    }()

    static var current: MailboxBatch? {
        pthread_getspecific(key).map {
            Unmanaged<MailboxBatch>.fromOpaque($0).takeUnretainedValue()
        }
    }

    static func run(_ body: () -> Void) {
        guard current == nil else { return body() }
        let round = MailboxBatch()
        withExtendedLifetime(round) {
            pthread_setspecific(key, Unmanaged.passUnretained(round).toOpaque())
            body()
            pthread_setspecific(key, nil)
        }
        for post in round.posts { post.mailbox.post(post.parcels) }
    }

    func add(_ message: LoopMailbox.Message, to mailbox: LoopMailbox) {
        // A linear search suffices, because there is only one mailbox for each event loop.
        if let index = posts.firstIndex(where: { $0.mailbox === mailbox }) {
            posts[index].parcels.append(message)
        } else {
            posts.append((mailbox, [message]))
        }
    }
}

extension HTTPServer {
    /// Runs `body` and then delivers the responses that it produced on this thread, waking each
    /// event loop once.
    ///
    /// `body` must not block, because none of its responses is sent until it returns.
    package static func batchingResponses(_ body: () -> Void) { MailboxBatch.run(body) }
}
