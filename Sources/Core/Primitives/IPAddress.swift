/// An IPv4 or IPv6 address.
///
/// An IPv4-mapped IPv6 address (`::ffff:10.0.0.1`) is the same value as the IPv4 address, so
/// neither form can bypass a rule that is written in the other.
package struct IPAddress: Hashable, Sendable, CustomStringConvertible {
    /// The first 64 bits of the IPv6 form.
    package let high: UInt64
    /// The last 64 bits of the IPv6 form.
    package let low: UInt64

    @inlinable package init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    @inlinable package init(ipv4 bits: UInt32) {
        self.init(high: 0, low: 0xFFFF_0000_0000 | UInt64(bits))
    }

    /// Creates an address from its IPv6 form as one number.
    package init(number: UInt128) {
        self.init(high: UInt64(number >> 64), low: UInt64(truncatingIfNeeded: number))
    }

    /// Creates an address from 4 or 16 bytes in network order. Returns nil for any other length.
    package init?(bytes: [UInt8]) {
        switch bytes.count {
        case 4: self.init(ipv4: bytes.reduce(0) { $0 << 8 | UInt32($1) })
        case 16: self.init(number: bytes.reduce(0) { $0 << 8 | UInt128($1) })
        default: return nil
        }
    }

    /// The IPv6 form as one number.
    var number: UInt128 { UInt128(high) << 64 | UInt128(low) }

    /// The 4 or 16 bytes of the address, in network order.
    package var bytes: [UInt8] {
        withUnsafeBytes(of: number.bigEndian) { Array($0.suffix(isIPv4 ? 4 : 16)) }
    }

    @inlinable package var isIPv4: Bool { high == 0 && low >> 32 == 0xFFFF }

    /// Whether the address is `::1` or is in `127.0.0.0/8`.
    package var isLoopback: Bool {
        isIPv4 ? low & 0xFF00_0000 == 0x7F00_0000 : high == 0 && low == 1
    }

    /// Returns whether `host` is the name `localhost` or a loopback address. Resolves no names.
    package static func isLoopback(host: String) -> Bool {
        host == "localhost" || IPAddress(host: host)?.isLoopback == true
    }

    /// The dotted-decimal form for IPv4, or the canonical form of RFC 5952 for IPv6.
    package var description: String {
        if isIPv4 {
            return "\(low >> 24 & 255).\(low >> 16 & 255).\(low >> 8 & 255).\(low & 255)"
        }
        // The first of the longest runs of two or more zero groups becomes "::".
        let groups = stride(from: 112, through: 0, by: -16).map {
            UInt16(truncatingIfNeeded: number >> $0)
        }
        var longest = 0..<0
        var start = 0
        while start < groups.count {
            let end = groups[start...].firstIndex { $0 != 0 } ?? groups.count
            if end - start > max(1, longest.count) { longest = start..<end }
            start = end + 1
        }
        let texts = groups.map { String($0, radix: 16) }
        guard !longest.isEmpty else { return texts.joined(separator: ":") }
        return texts[..<longest.lowerBound].joined(separator: ":") + "::"
            + texts[longest.upperBound...].joined(separator: ":")
    }
}

extension IPAddress {
    /// Parses the text forms that `inet_pton` accepts (RFC 4291, section 2.2).
    ///
    /// Returns nil for anything else. This includes ports, zones, brackets, white space, and the
    /// octal, hexadecimal and shortened IPv4 forms of `inet_aton`.
    package init?(_ text: some StringProtocol) {
        self.init(utf8: Array(text.utf8)[...])
    }

    /// Parses an address that may be enclosed in brackets, like the host of a URL.
    package init?(host text: some StringProtocol) {
        let bytes = Array(text.utf8)[...]
        let isEnclosed = bytes.first == UInt8(ascii: "[") && bytes.last == UInt8(ascii: "]")
        self.init(utf8: isEnclosed ? bytes.dropFirst().dropLast() : bytes)
    }

    /// The length of the longest form: six full groups followed by a dotted-decimal address.
    private static let textBytesMax = 45

    private init?(utf8 text: ArraySlice<UInt8>) {
        guard text.count <= Self.textBytesMax else { return nil }
        if text.contains(UInt8(ascii: ":")) {
            guard let number = Self.parseIPv6(text) else { return nil }
            self.init(number: number)
        } else {
            guard let bits = Self.parseIPv4(text) else { return nil }
            self.init(ipv4: bits)
        }
    }

    private static func parseIPv4(_ text: ArraySlice<UInt8>) -> UInt32? {
        let octets = text.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        guard octets.count == 4 else { return nil }
        var bits: UInt32 = 0
        for digits in octets {
            // Other programs read a leading zero as octal, which would be a different address.
            guard (1...3).contains(digits.count),
                digits.count == 1 || digits.first != UInt8(ascii: "0"),
                let octet = value(of: digits, radix: 10), octet <= 255
            else { return nil }
            bits = bits << 8 | octet
        }
        return bits
    }

    private static func parseIPv6(_ text: ArraySlice<UInt8>) -> UInt128? {
        let colon = UInt8(ascii: ":")
        let gap = text.indices.dropLast().first { text[$0] == colon && text[$0 + 1] == colon }
        guard let gap else {
            guard let all = parseGroups(text, allowsIPv4: true), all.bits == 128 else { return nil }
            return all.number
        }
        // "::" replaces at least one group.
        guard let head = parseGroups(text[..<gap], allowsIPv4: false),
            let tail = parseGroups(text[(gap + 2)...], allowsIPv4: true),
            head.bits + tail.bits < 128
        else { return nil }
        return head.number << (128 - head.bits) | tail.number
    }

    /// Parses zero or more groups that are separated by single colons.
    ///
    /// - Parameter allowsIPv4: Whether the last group may be a dotted-decimal address.
    /// - Returns: The groups as one number, and how many bits they occupy.
    private static func parseGroups(
        _ text: ArraySlice<UInt8>,
        allowsIPv4: Bool
    ) -> (number: UInt128, bits: Int)? {
        var result: (number: UInt128, bits: Int) = (0, 0)
        if text.isEmpty { return result }
        for digits in text.split(separator: UInt8(ascii: ":"), omittingEmptySubsequences: false) {
            if (1...4).contains(digits.count), let group = value(of: digits, radix: 16) {
                result = (result.number << 16 | UInt128(group), result.bits + 16)
            } else if allowsIPv4, digits.endIndex == text.endIndex, let bits = parseIPv4(digits) {
                result = (result.number << 32 | UInt128(bits), result.bits + 32)
            } else {
                return nil
            }
        }
        return result
    }

    /// Returns the value of at most four digits, or nil if a byte is not a digit in `radix`.
    private static func value(of digits: ArraySlice<UInt8>, radix: UInt8) -> UInt32? {
        var value: UInt32 = 0
        for byte in digits {
            guard let digit = hexDigit(byte), digit < radix else { return nil }
            value = value * UInt32(radix) + UInt32(digit)
        }
        return value
    }
}
