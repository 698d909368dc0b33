import Accounts
import Primitives
import Testing

@Suite("What people are told, and how often")
struct NoticeBookTests {
    private typealias Book = NoticeBook<String>

    @Test("One notice goes out at once, and what follows it in an hour as one more")
    func bursts() {
        var book = Book(interval: 1_000)
        #expect(book.add("first", about: "logins", now: .init(milliseconds: 100)) == .send)
        #expect(book.next()?.letter == "first" && book.next() == nil)
        #expect(
            book.add("second", about: "logins", now: .init(milliseconds: 300))
                == .wait(milliseconds: 800)
        )
        #expect(book.add("third", about: "logins", now: .init(milliseconds: 1_099)) == .nothing)
        #expect(book.add("other", about: "passwords", now: .init(milliseconds: 1_099)) == .send)
        #expect(book.next()?.letter == "other")
        // Alarms come late.
        #expect(book.add("fourth", about: "logins", now: .init(milliseconds: 1_200)) == .nothing)
        #expect(book.endBurst(about: "logins", now: .init(milliseconds: 1_201)) == .send)
        let later = book.next()
        #expect(later?.letter == "fourth" && later?.count == 3)
        // That was a notice, too.
        #expect(
            book.add("fifth", about: "logins", now: .init(milliseconds: 1_500))
                == .wait(milliseconds: 701)
        )
        #expect(book.endBurst(about: "logins", now: .init(milliseconds: 2_201)) == .send)
        #expect(book.next()?.count == 1)
        #expect(book.endBurst(about: "logins", now: .init(milliseconds: 3_201)) == .nothing)
        #expect(book.add("sixth", about: "logins", now: .init(milliseconds: 3_201)) == .send)
    }

    @Test("A few are under way at a time, and what failed goes to the end of the queue")
    func queue() {
        var book = Book(interval: 1_000, underWayMax: 2)
        for name in ["a", "b", "c"] { _ = book.add(name, about: ByteString(name), now: .zero) }
        var failed = book.next()
        #expect(failed?.letter == "a" && book.next()?.letter == "b" && book.next() == nil)
        failed?.failures += 1
        if let failed { #expect(book.send(failed) == .send) }
        book.finish()
        #expect(book.next()?.letter == "c" && book.next() == nil)
        book.finish()
        let again = book.next()
        #expect(again?.letter == "a" && again?.failures == 1)
    }

    @Test("Neither those who wait nor those who were told grow without end")
    func limits() {
        var book = Book(interval: 1_000, subjectsMax: 3, waitingMax: 5)
        for number in 0..<5 { #expect(book.add("", about: "\(number)", now: .zero) == .send) }
        #expect(book.add("", about: "5", now: .zero) == .nothing, "nobody takes them")
        while book.next() != nil { book.finish() }
        // Only three are remembered: the others are told again at once.
        #expect(book.add("", about: "2", now: .init(milliseconds: 500)) == .wait(milliseconds: 500))
        #expect(book.add("", about: "4", now: .init(milliseconds: 500)) == .send)
        // Those whose hour is over make room, but for one that has yet to be told.
        #expect(book.add("", about: "6", now: .init(milliseconds: 1_000)) == .send)
        #expect(
            book.add("", about: "6", now: .init(milliseconds: 1_100)) == .wait(milliseconds: 900)
        )
        #expect(book.endBurst(about: "2", now: .init(milliseconds: 1_100)) == .send)
    }
}
