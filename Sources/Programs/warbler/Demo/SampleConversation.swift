import Glibc
import MatrixModel
import Platform
import Primitives

/// A thread that sends the sample messages to the nodes in turn, and records each acknowledgement.
final class SampleConversation: Sendable {
    /// A message for which a node has returned an event ID.
    struct Receipt: Sendable {
        let event: EventID
        let time: WallTime
        /// The time from the first attempt to the acknowledgement.
        let waitMilliseconds: UInt64
    }

    private struct State {
        var receipts: [Receipt] = []
        /// The number of messages that are still to be sent without a pause.
        var hurried = 0
    }

    private static let pauseMilliseconds: UInt64 = 1_000
    private let state = Shared(State())

    var receipts: [Receipt] { state.withLock { $0.receipts } }
    /// The number of messages of the last `hurry` that have no response yet.
    var hurried: Int { state.withLock { $0.hurried } }

    /// Starts the thread, which runs until the process exits.
    init(of organisation: SampleOrganisation, ports: [UInt16], client: DemoClient) {
        let thread = DedicatedThread(name: "chat") { [self] in
            for number in 0... {
                let start = MonotonicTime.now
                send(number, of: organisation, ports: ports, client: client)
                let next = start.adding(milliseconds: Self.pauseMilliseconds)
                repeat { usleep(20_000) } while hurried == 0 && MonotonicTime.now < next
            }
        }
        thread.start()
        thread.detach()
    }

    /// Sends the next messages without the usual pause.
    func hurry(_ count: Int) { state.withLock { $0.hurried = count } }

    /// Removes the receipts of messages that have been reported as lost.
    func forget(_ events: Set<EventID>) {
        state.withLock { $0.receipts.removeAll { events.contains($0.event) } }
    }

    /// Sends one message. If a node fails, it tries the next node, as a load balancer would.
    private func send(
        _ number: Int,
        of organisation: SampleOrganisation,
        ports: [UInt16],
        client: DemoClient
    ) {
        let (round, index) = number.quotientAndRemainder(dividingBy: organisation.rooms.count)
        let (id, room) = organisation.rooms[index]
        let (speaker, text) = room.lines[round % room.lines.count]
        let start = MonotonicTime.now
        defer { state.withLock { $0.hurried = max(0, $0.hurried - 1) } }
        for attempt in number... {
            do {
                let event = try client.send(
                    text,
                    to: id,
                    transaction: number,
                    port: ports[attempt % ports.count],
                    token: organisation.tokens[speaker] ?? ""
                )
                let wait = MonotonicTime.now.milliseconds(since: start)
                let receipt = Receipt(event: event, time: .now, waitMilliseconds: wait)
                return state.withLock { $0.receipts.append(receipt) }
            } catch let refusal as DemoClient.Refusal where refusal.isPermanent {
                // The user of the demonstration may have locked the sender in the console.
                return
            } catch { usleep(50_000) }
        }
    }
}
