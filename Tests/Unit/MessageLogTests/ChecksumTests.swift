import Primitives
import Testing

/// Tests of the CRC-32C implementation.
@Suite("CRC-32C")
struct ChecksumTests {
    @Test("CRC-32C matches the examples of RFC 3720, appendix B.4, and the standard check value")
    func examples() {
        #expect(CRC32C.of([UInt8](repeating: 0, count: 32)) == 0x8A91_36AA)
        #expect(CRC32C.of([UInt8](repeating: 0xFF, count: 32)) == 0x62A8_AB43)
        #expect(CRC32C.of(Array(0..<32)) == 0x46DD_794E)
        #expect(CRC32C.of(Array((0..<32).reversed())) == 0x113F_DB5C)
        #expect(CRC32C.of(Array("123456789".utf8)) == 0xE306_9283)
        #expect(CRC32C.of([]) == 0)
    }

    @Test("CRC-32C matches a bitwise implementation for every length and offset")
    func lengths() {
        let bytes = (0..<64).map { UInt8(truncatingIfNeeded: $0 &* 167 &+ 13) }
        for start in 0..<9 {
            for end in start...bytes.count {
                let slice = bytes[start..<end]
                var expected = ~UInt32(0)
                for byte in slice {
                    expected ^= UInt32(byte)
                    for _ in 0..<8 {
                        let isOdd = expected & 1 == 1
                        expected >>= 1
                        if isOdd { expected ^= 0x82F6_3B78 }
                    }
                }
                #expect(CRC32C.of(slice) == ~expected)
            }
        }
    }
}
