import Homeserver
import Integrations
import MatrixModel
import Primitives
import Testing

/// Tests the order of attempts, and which events are set aside, with a simulated clock.
@Suite("Delivery queue")
struct DeliveryQueueTests {
    /// A delivery loop whose events are numbered from 0.
    private struct Loop {
        var queue: DeliveryQueue
        var waiting: [DeliveryCursor.PendingEvent]
        var now = MonotonicTime.zero
        var accepted: [UInt64] = []
        var setAside: [UInt64] { queue.newlySetAside.map(\.location.position.raw) }

        /// - Parameter rooms: One letter for the room of each event.
        init(_ rooms: String, batch: Int) {
            queue = DeliveryQueue(DeliveryCursor(), .sequential(eventsPerTransaction: batch))
            waiting = rooms.enumerated().map {
                .init(
                    roomID: RoomID(trusted: "!\($0.element):t"),
                    position: StreamPosition(UInt64($0.offset))
                )
            }
        }

        /// Responds with `status` to each transaction that contains a failing event.
        mutating func run(seconds: UInt64, status: Int, fails: (UInt64) -> Bool) {
            let end = now.adding(milliseconds: seconds * 1_000)
            while now < end {
                let (limit, postponed) = queue.demand(at: now)
                let events = Array(waiting.filter { !postponed.contains($0.roomID) }.prefix(limit))
                if let first = events.first {
                    waiting.removeAll(where: Set(events).contains)
                    queue.append(.init(id: "\(first.position.raw)", events: events), from: nil)
                }
                #expect(queue.cursor.pendingEventCount <= DeliveryCursor.pendingEventsMax)
                guard let next = queue.start(at: now) else {
                    now = queue.nextRetry(after: now) ?? end
                    continue
                }
                let numbers = next.events.map(\.position.raw)
                var result = DeliveryResult.failed(DeliveryFailure(status: status, retryAfter: nil))
                if !numbers.contains(where: fails) {
                    (result, accepted) = (.accepted, accepted + numbers)
                }
                queue.finish(next.id, result, at: now, time: .zero)
            }
        }
    }

    @Test(
        "An outage sets nothing aside and keeps the order of each room",
        arguments: [301, 401, 403, 404, 429, 500, 502, 503],
        [1, 100]
    )
    func outage(status: Int, batch: Int) {
        var loop = Loop(String(repeating: "ab", count: 20), batch: batch)
        loop.run(seconds: 600, status: status) { _ in true }
        loop.run(seconds: 600, status: status) { _ in false }
        #expect(loop.setAside.isEmpty && loop.accepted.count == 40)
        for room: UInt64 in 0...1 {
            let numbers = loop.accepted.filter { $0 % 2 == room }
            #expect(numbers == numbers.sorted())
        }
    }

    @Test(
        "Only the refused events of a room are set aside",
        arguments: [400, 404, 413, 500],
        [1, 100]
    )
    func refusal(status: Int, batch: Int) {
        var loop = Loop("aaaaaa", batch: batch)
        loop.run(seconds: 60, status: status) { $0 == 1 || $0 == 2 }
        #expect(loop.setAside == [1, 2])
        #expect(loop.accepted == [0, 3, 4, 5])
        #expect(loop.queue.cursor.failure == nil)
    }

    @Test(
        "A flood of failing events delays no other room",
        arguments: [400, 403, 500, 502],
        [1, 100]
    )
    func flood(status: Int, batch: Int) {
        var loop = Loop(String(repeating: "abc", count: 200) + "d", batch: batch)
        loop.run(seconds: 1, status: status) { $0 < 600 }
        #expect(loop.accepted == [600])
    }
}
