import MatrixModel
import Primitives
import Testing

/// Tests byte string equality, the encoding of typed values and saturating time arithmetic.
@Suite("Byte strings and times")
struct ByteStringAndTimeTests {
    @Test(
        "Canonically equivalent strings are different byte strings",
        arguments: [("K", "\u{212A}"), ("\u{E9}", "e\u{301}")]
    )
    func canonicalEquivalence(first: String, second: String) {
        #expect(first == second)
        #expect(ByteString(first) != ByteString(second))
        #expect(Set([ByteString(first), ByteString(second)]).count == 2)
        #expect(Set([first, second].map { RoomID(trusted: "!\($0):example.org") }).count == 2)
    }

    @Test("Typed values have the same encoding as the raw values")
    func encoding() throws {
        let (user, time) = (UserID(trusted: "@a:b"), WallTime(milliseconds: 300))
        var writer = ByteWriter()
        writer.string(user)
        writer.optional(user)
        writer.strings([user])
        writer.varint(time)
        let text: [UInt8] = [4] + Array("@a:b".utf8)
        #expect(writer.bytes == Array([text, [1], text, [1], text, [0xAC, 0x02]].joined()))
        var reader = ByteReader(writer.bytes)
        #expect(try reader.string() as UserID == user)
        #expect(try reader.optionalString() as UserID? == user)
        #expect(try reader.strings(limit: 1) as [UserID] == [user])
        #expect(try reader.wallTime() == time)
    }

    @Test("Time arithmetic saturates instead of trapping")
    func saturation() {
        let time = WallTime(milliseconds: 5)
        #expect(time.adding(milliseconds: .max) == .distantFuture)
        #expect(time.subtracting(milliseconds: 6) == .zero)
        #expect(time.milliseconds(since: .distantFuture) == 0)
        #expect(time.adding(milliseconds: 2).milliseconds(since: time) == 2)
        let instant = MonotonicTime(milliseconds: 5)
        #expect(instant.adding(milliseconds: .max) == .distantFuture)
        #expect(instant.adding(milliseconds: 2).nanoseconds(since: instant) == 2_000_000)
        #expect(MonotonicTime.zero.milliseconds(since: instant) == 0)
    }
}
