import Primitives
import Reading
import TestLiterals
import Testing

@Suite("The states of a long poll")
struct PollStateTests {
    private typealias Poll = PollState<Int>
    private let old: [UInt8] = [1]
    private let news: [UInt8] = [2]

    /// `#expect` does not take what changes its subject.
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

    /// Waits with the feed's waiter 7, after a look that gave `old`.
    private func waiting() -> Poll {
        var poll = Poll()
        check(poll.looked(old, isNews: false), .register)
        register(&poll, 7, gives: .startTimer)
        return poll
    }

    @Test("News are answered at once, and nothing after them")
    func atOnce() {
        var poll = Poll()
        check(poll.looked(news, isNews: true), .answer(news))
        #expect(poll.isDone)
        check(poll.rang(), false)
        check(poll.timeIsUp() == nil, true)
        check(poll.end().wasOpen, false)
    }

    @Test("A ring brings another look, and the time runs on")
    func ring() {
        var poll = waiting()
        check(poll.rang(), true)
        check(poll.looked(old, isNews: false), .register)
        register(&poll, 8, gives: .nothing)
        check(poll.rang(), true)
        check(poll.looked(news, isNews: true), .answer(news))
    }

    @Test("What happens between the look and the feed's answer is looked at")
    func ringWhileRegistering() {
        var poll = Poll()
        check(poll.looked(old, isNews: false), .register)
        check(poll.rang(), false)
        register(&poll, 7, gives: .lookAgain, unwanted: 7)
        // The feed says so by itself when it knows already.
        check(poll.looked(old, isNews: false), .register)
        register(&poll, nil, gives: .lookAgain)
    }

    @Test("When its time is up it gets what the last look gave, and the feed forgets it")
    func timeIsUp() {
        var poll = waiting()
        let answer = poll.timeIsUp()
        #expect(answer?.body == old)
        #expect(answer?.unwanted == 7)
        check(poll.rang(), false)
    }

    @Test("When its time is up during a look, that look is the answer")
    func timeIsUpWhileLooking() {
        var poll = waiting()
        check(poll.rang(), true)
        check(poll.timeIsUp() == nil, true)
        check(poll.looked(news, isNews: false), .answer(news))

        var other = Poll()
        check(other.looked(old, isNews: false), .register)
        check(other.timeIsUp() == nil, true)
        register(&other, 7, gives: .answer(old), unwanted: 7)
    }

    @Test("A client that goes while the feed is asked leaves no waiter behind")
    func goneWhileRegistering() {
        var poll = Poll()
        check(poll.looked(old, isNews: false), .register)
        check(poll.end().wasOpen, true)
        register(&poll, 7, gives: .nothing, unwanted: 7)
        check(poll.looked(news, isNews: true), .nothing)
    }

    @Test(
        "Whatever the order, there is one last word and no waiter is left",
        arguments: UInt64(0)..<200
    )
    func anyOrder(seed: UInt64) {
        var chance = SeededGenerator(seed: seed)
        var poll = Poll()
        var isLooking = true
        var isRegistering = false
        var next = 0
        /// What the feed still knows.
        var waiters: Set<Int> = []
        var lastWords = 0
        func forget(_ waiter: Int?) { if let waiter { waiters.remove(waiter) } }
        for _ in 0..<60 {
            switch chance.next() % 12 {
            case 0...3 where isLooking:
                isLooking = false
                switch poll.looked(old, isNews: chance.next() % 8 == 0) {
                case .nothing: break
                case .register: isRegistering = true
                case .answer: lastWords += 1
                }
            case 4...7 where isRegistering:
                isRegistering = false
                next += 1
                let waiter = chance.next() % 4 == 0 ? nil : next
                if let waiter { waiters.insert(waiter) }
                // It may ring before the poll has heard that it waits.
                if let waiter, chance.next() % 4 == 0 {
                    waiters.remove(waiter)
                    if poll.rang() { isLooking = true }
                }
                let (step, unwanted) = poll.registered(waiter)
                forget(unwanted)
                switch step {
                case .nothing, .startTimer: break
                case .lookAgain: isLooking = true
                case .answer: lastWords += 1
                }
            case 8...9:
                if waiters.popFirst() != nil, poll.rang() { isLooking = true }
            case 10 where chance.next() % 4 == 0:
                guard let (_, unwanted) = poll.timeIsUp() else { break }
                forget(unwanted)
                lastWords += 1
            case 11 where chance.next() % 8 == 0:
                let (wasOpen, unwanted) = poll.end()
                forget(unwanted)
                if wasOpen { lastWords += 1 }
            default: break
            }
            #expect(lastWords == (poll.isDone ? 1 : 0))
            // Somebody always has the next move.
            #expect(poll.isDone || isLooking || isRegistering || waiters.count == 1)
            if poll.isDone, !isRegistering { #expect(waiters.isEmpty) }
        }
    }
}
