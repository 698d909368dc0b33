import Primitives
import Queries
import TestLiterals
import Testing

/// Tests of `PollState`, the state machine of one long-polling sync request.
@Suite("The long poll state machine")
struct PollStateTests {
    private typealias Poll = PollState<Int>
    private let old: [UInt8] = [1]
    private let updates: [UInt8] = [2]

    /// Compares two values. This helper is needed because `#expect` does not accept mutating calls.
    private func check<Value: Equatable>(
        _ found: Value,
        _ expected: Value,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        #expect(found == expected, sourceLocation: sourceLocation)
    }

    private func register(
        _ poll: inout Poll,
        _ waiter: Int?,
        gives expected: Poll.AfterRegistering,
        unwanted expectedUnwanted: Int? = nil,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        let (step, unwanted) = poll.registered(waiter)
        #expect(step == expected, sourceLocation: sourceLocation)
        #expect(unwanted == expectedUnwanted, sourceLocation: sourceLocation)
    }

    /// Returns a poll that is registered with the change feed as waiter 7, after a sync pass that
    /// produced `old`.
    private func waiting() -> Poll {
        var poll = Poll()
        check(poll.passFinished(old, hasUpdates: false), .register)
        register(&poll, 7, gives: .startTimer)
        return poll
    }

    @Test("A poll with updates responds immediately and ignores later wake-ups and timeouts")
    func atOnce() {
        var poll = Poll()
        check(poll.passFinished(updates, hasUpdates: true), .respond(updates))
        #expect(poll.isDone)
        check(poll.woken(), false)
        check(poll.expire() == nil, true)
        check(poll.end().wasOpen, false)
    }

    @Test("A wake-up starts another sync pass without restarting the timer")
    func wake() {
        var poll = waiting()
        check(poll.woken(), true)
        check(poll.passFinished(old, hasUpdates: false), .register)
        register(&poll, 8, gives: .nothing)
        check(poll.woken(), true)
        check(poll.passFinished(updates, hasUpdates: true), .respond(updates))
    }

    @Test("A change between a sync pass and registration with the feed causes another pass")
    func wakeWhileRegistering() {
        var poll = Poll()
        check(poll.passFinished(old, hasUpdates: false), .register)
        check(poll.woken(), false)
        register(&poll, 7, gives: .readAgain, unwanted: 7)
        // The feed returns no waiter if it already knows of a change.
        check(poll.passFinished(old, hasUpdates: false), .register)
        register(&poll, nil, gives: .readAgain)
    }

    @Test("A poll that times out returns the result of its last pass and unregisters its waiter")
    func timeIsUp() {
        var poll = waiting()
        let response = poll.expire()
        #expect(response?.body == old)
        #expect(response?.unwanted == 7)
        check(poll.woken(), false)
    }

    @Test("A poll that times out during a pass responds with the result of that pass")
    func timeoutDuringPass() {
        var poll = waiting()
        check(poll.woken(), true)
        check(poll.expire() == nil, true)
        check(poll.passFinished(updates, hasUpdates: false), .respond(updates))

        var other = Poll()
        check(other.passFinished(old, hasUpdates: false), .register)
        check(other.expire() == nil, true)
        register(&other, 7, gives: .respond(old), unwanted: 7)
    }

    @Test("A client that disconnects during registration leaves no waiter in the feed")
    func goneWhileRegistering() {
        var poll = Poll()
        check(poll.passFinished(old, hasUpdates: false), .register)
        check(poll.end().wasOpen, true)
        register(&poll, 7, gives: .nothing, unwanted: 7)
        check(poll.passFinished(updates, hasUpdates: true), .nothing)
    }

    @Test(
        "In any order of events, a poll completes once and leaves no waiter",
        arguments: UInt64(0)..<200
    )
    func anyOrder(seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        var poll = Poll()
        var isInPass = true
        var isRegistering = false
        var next = 0
        /// The waiters that are still registered with the feed.
        var waiters: Set<Int> = []
        var completions = 0
        func forget(_ waiter: Int?) { if let waiter { waiters.remove(waiter) } }
        for _ in 0..<60 {
            switch random.next() % 12 {
            case 0...3 where isInPass:
                isInPass = false
                switch poll.passFinished(old, hasUpdates: random.next() % 8 == 0) {
                case .nothing: break
                case .register: isRegistering = true
                case .respond: completions += 1
                }
            case 4...7 where isRegistering:
                isRegistering = false
                next += 1
                let waiter = random.next() % 4 == 0 ? nil : next
                if let waiter { waiters.insert(waiter) }
                // The feed may wake the poll before the poll has processed the result of its
                // registration.
                if let waiter, random.next() % 4 == 0 {
                    waiters.remove(waiter)
                    if poll.woken() { isInPass = true }
                }
                let (step, unwanted) = poll.registered(waiter)
                forget(unwanted)
                switch step {
                case .nothing, .startTimer: break
                case .readAgain: isInPass = true
                case .respond: completions += 1
                }
            case 8...9:
                if waiters.popFirst() != nil, poll.woken() { isInPass = true }
            case 10 where random.next() % 4 == 0:
                guard let (_, unwanted) = poll.expire() else { break }
                forget(unwanted)
                completions += 1
            case 11 where random.next() % 8 == 0:
                let (wasOpen, unwanted) = poll.end()
                forget(unwanted)
                if wasOpen { completions += 1 }
            default: break
            }
            #expect(completions == (poll.isDone ? 1 : 0))
            // An unfinished poll always has a pending step, so it cannot get stuck.
            #expect(poll.isDone || isInPass || isRegistering || waiters.count == 1)
            if poll.isDone, !isRegistering { #expect(waiters.isEmpty) }
        }
    }
}
