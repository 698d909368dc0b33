import Primitives
import Testing

/// Tests hexadecimal encoding and decoding, including uppercase and malformed input.
@Suite("Hexadecimal")
struct HexadecimalTests {
    @Test("Every byte is encoded as two lowercase digits and decodes to itself")
    func roundTrip() {
        #expect(hexadecimal([0x00, 0x9A, 0xFF]) == "009aff")
        let bytes = Array(UInt8.min...UInt8.max)
        #expect(hexadecimalBytes(hexadecimal(bytes)) == bytes)
    }

    @Test("Uppercase digits are accepted only on request")
    func uppercase() {
        #expect(hexadecimalBytes("aF") == nil)
        #expect(hexadecimalBytes("aF".utf8, allowsUppercase: true) == [0xAF])
    }

    @Test("Malformed text is rejected", arguments: ["a", "abc", "0g", "+f", " 0", "é"])
    func malformed(text: String) {
        #expect(hexadecimalBytes(text.utf8, allowsUppercase: true) == nil)
    }
}
