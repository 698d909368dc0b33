import Primitives
import Testing

/// Tests of the string encoding used in log entries and rows.
@Suite("String encoding in log entries and rows")
struct TextTests {
    @Test(
        "A string survives an encoding round trip byte for byte",
        arguments: ["", "plain", "e\u{301}\u{212A}\u{FFFD}\0"]
    )
    func readBack(text: String) throws {
        var writer = ByteWriter()
        writer.string(text)
        var reader = ByteReader(writer.bytes)
        #expect(Array(try reader.string().utf8) == Array(text.utf8))
    }

    @Test("Invalid UTF-8 is rejected instead of being repaired")
    func refused() {
        for bytes: [UInt8] in [[1, 0x80], [3, 0xF0, 0x9F, 0x92], [2, 0x61, 0xC3]] {
            var reader = ByteReader(bytes)
            #expect(throws: DecodeError.badUTF8) { try reader.string() }
        }
    }
}
