import Glibc
import Primitives

/// A differential test of `IPAddress` against the C library's `inet_pton` and `inet_ntop`.
struct SystemComparison {
    private var generator: SeededGenerator
    /// The number of inputs so far that were valid addresses.
    private(set) var validCount = 0

    init(seed: UInt64) { generator = SeededGenerator(seed: seed) }

    /// Generates one input, and returns it if it is parsed or formatted differently.
    mutating func nextMismatch() -> String? {
        var bytes = Array(randomAddress().utf8)
        for _ in 0..<below(4) { mutate(&bytes) }
        let text = String(decoding: bytes, as: UTF8.self)
        let expected = Self.parse(text)
        let address = IPAddress(text)
        guard address?.bytes == expected else { return text }
        guard let address, let expected else { return nil }
        validCount += 1
        guard IPAddress(address.description) == address else { return text }
        // The C library writes the deprecated IPv4-compatible addresses as `::1.2.3.4`.
        let formatted = Self.format(expected)
        let isCompatible = formatted.hasPrefix("::") && formatted.contains(".")
        return isCompatible || address.description == formatted ? nil : text
    }

    private mutating func below(_ limit: Int) -> Int { Int(generator.next() % UInt64(limit)) }

    private mutating func randomIPv4() -> String {
        (0..<4).map { _ in String(below([2, 100, 270][below(3)])) }.joined(separator: ".")
    }

    private mutating func randomAddress() -> String {
        if below(4) == 0 { return ["", "", "::ffff:", "::"][below(4)] + randomIPv4() }
        var groups = (0..<[8, 8, 8, 7, 9][below(5)]).map { _ in
            let value = [0, 0, 0xFFFF, below(16), below(0x1_0000)][below(5)]
            let digits = String(value, radix: 16, uppercase: below(4) == 0)
            return below(16) == 0 ? "0" + digits : digits
        }
        if below(4) == 0 { groups = groups.dropLast(2) + [randomIPv4()] }
        if below(3) == 0 { return groups.joined(separator: ":") }
        let start = below(groups.count + 1)
        let end = start + below(groups.count - start + 1)
        return groups[..<start].joined(separator: ":") + "::"
            + groups[end...].joined(separator: ":")
    }

    /// Inserts, removes or replaces one byte. Never inserts NUL, which would end a C string.
    private mutating func mutate(_ bytes: inout [UInt8]) {
        let likely = Array("::::...000123456789afAFgGx%/[]+- \n".utf8)
        let byte = below(8) == 0 ? UInt8(1 + below(255)) : likely[below(likely.count)]
        let index = below(bytes.count + 1)
        let kind = below(3)
        if kind != 0, index < bytes.count { bytes.remove(at: index) }
        if kind != 1 { bytes.insert(byte, at: index) }
    }

    private static func parse(_ text: String) -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: 16)
        if inet_pton(AF_INET, text, &bytes) == 1 { return Array(bytes[..<4]) }
        guard inet_pton(AF_INET6, text, &bytes) == 1 else { return nil }
        let isMapped = bytes.starts(with: [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF])
        return isMapped ? Array(bytes[12...]) : bytes
    }

    private static func format(_ bytes: [UInt8]) -> String {
        var buffer = [CChar](repeating: 0, count: 64)
        _ = inet_ntop(bytes.count == 4 ? AF_INET : AF_INET6, bytes, &buffer, 64)
        let text = buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
        return String(decoding: text, as: UTF8.self)
    }
}
