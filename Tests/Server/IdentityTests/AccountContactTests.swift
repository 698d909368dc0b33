import Identity
import Primitives
import Testing

@Suite("Trusting tokens that are remembered")
struct AccountContactTests {
    private typealias Contact = AccountContact<String>

    private func at(_ milliseconds: UInt64) -> MonotonicTime { .init(milliseconds: milliseconds) }

    /// `#expect` does not take what changes its subject.
    private func check(
        _ contact: inout Contact,
        _ waiter: String,
        lag: UInt64,
        now: UInt64,
        gives expected: String,
        sourceLocation: SourceLocation = #_sourceLocation
    ) {
        let step =
            switch contact.check(waiter, lag: lag, now: at(now)) {
            case .holds: "holds"
            case .wait: "wait"
            case .ask: "ask"
            }
        #expect(step == expected, sourceLocation: sourceLocation)
    }

    @Test("A fresh copy of the account is enough; an older one has one question asked for all")
    func asking() {
        var contact = Contact(ContactLimits())
        check(&contact, "a", lag: 999, now: 50_000, gives: "holds")
        check(&contact, "b", lag: 1_000, now: 50_000, gives: "ask")
        check(&contact, "c", lag: 1_100, now: 50_100, gives: "wait")
        let told = contact.end(at(50_000), isAnswered: true, lag: 1_200, now: at(50_200))
        #expect(told.waiters == ["b", "c"])
        #expect(told.holds)
        // For a second from when it was asked, the answer is good for others.
        check(&contact, "d", lag: 1_900, now: 50_999, gives: "holds")
        check(&contact, "e", lag: 2_000, now: 51_000, gives: "ask")
    }

    @Test("Without the leader a token holds for ten seconds more, and then nobody is let in")
    func lost() {
        var contact = Contact(ContactLimits())
        check(&contact, "a", lag: 2_000, now: 60_000, gives: "ask")
        let early = contact.end(at(60_000), isAnswered: false, lag: 3_000, now: at(61_000))
        #expect(early.waiters == ["a"])
        #expect(early.holds)
        #expect(!contact.isLost(lag: 10_000, now: at(68_000)))
        check(&contact, "b", lag: 10_001, now: 68_001, gives: "ask")
        let late = contact.end(at(68_001), isAnswered: false, lag: 11_001, now: at(69_001))
        #expect(late.waiters == ["b"])
        #expect(!late.holds)
        #expect(contact.isLost(lag: 11_001, now: at(69_001)))
    }

    @Test("An answer that comes when nobody waits any longer counts from when it was asked for")
    func lateAnswer() {
        var contact = Contact(ContactLimits())
        check(&contact, "a", lag: 5_000, now: 70_000, gives: "ask")
        let early = contact.end(at(70_000), isAnswered: false, lag: 6_000, now: at(71_000))
        #expect(early.holds)
        check(&contact, "b", lag: 6_000, now: 71_000, gives: "ask")
        let late = contact.end(at(70_000), isAnswered: true, lag: 6_400, now: at(71_400))
        #expect(late.waiters == [])
        check(&contact, "c", lag: 6_500, now: 71_500, gives: "wait")
        #expect(!contact.isLost(lag: 20_000, now: at(80_000)))
        #expect(contact.isLost(lag: 20_000, now: at(80_001)))
    }
}
