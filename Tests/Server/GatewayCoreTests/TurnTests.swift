import GatewayCore
import MatrixModel
import Platform
import Synchronization
import Testing

@Suite("Turns")
struct TurnTests {
    private final class Desk: Sendable {
        let waiting = Mutex<[TurnTaking.Job]>([])
        let done = Mutex<[String]>([])
    }

    @Test("Of each person's requests one is worked on at a time")
    func requests() {
        let desk = Desk()
        let turns = TurnTaking(on: { job in desk.waiting.withLock { $0.append(job) } })
        for person in Array(repeating: "greedy", count: 20) + ["other"] {
            Task(executorPreference: PersonExecutor(for: UserID(trusted: person), turns)) {
                desk.done.withLock { $0.append(person) }
            }
        }
        #expect(desk.waiting.withLock { $0.count } == 2)
        while let job = desk.waiting.withLock({ $0.isEmpty ? nil : $0.removeFirst() }) { job() }
        let order = desk.done.withLock { $0 }
        #expect(order.count == 21)
        #expect(order[1] == "other")
    }
}
