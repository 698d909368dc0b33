/// A limit on consecutive combining marks, which every decoder of untrusted text must enforce.
///
/// Swift normalizes a `String` to compare or hash it. Normalization sorts each run of non-starters
/// (combining marks) in quadratic time, so one long run can occupy a thread for minutes. With the
/// length of a run bounded, these operations are linear.
///
/// - SeeAlso: Unicode Standard Annex #15, section 13, "Stream-Safe Text Format".
package enum CombiningMarks {
    /// The maximum number of consecutive non-starters. No language or emoji sequence needs more.
    package static let runLimit = 30

    /// The minimum UTF-8 length of text that exceeds the limit. Each mark takes at least two bytes.
    package static let shortestViolation = 2 * (runLimit + 1)

    /// The phrase that error messages use for a violation.
    package static let violation = "more than \(runLimit) consecutive combining marks"

    /// Returns whether `utf8` contains more than `runLimit` consecutive non-starters.
    ///
    /// The bytes do not have to be valid UTF-8. The check takes linear time and does not allocate.
    package static func exceedLimit(in utf8: ArraySlice<UInt8>) -> Bool {
        guard utf8.count >= shortestViolation else { return false }
        return utf8.withUnsafeBytes { bytes in
            var run = 0
            var index = 0
            while index < bytes.count {
                if index + 8 <= bytes.count,
                    bytes.loadUnaligned(fromByteOffset: index, as: UInt64.self)
                        & 0x8080_8080_8080_8080 == 0
                {
                    run = 0
                    index += 8
                    continue
                }
                let scalar = nextScalar(in: bytes, at: &index)
                run = scalar.map(isNonStarter) == true ? run + 1 : 0
                if run > runLimit { return true }
            }
            return false
        }
    }

    /// Returns `text` without the non-starters that exceed `runLimit`.
    package static func trim(_ text: String) -> String {
        var run = 0
        return String(
            text.unicodeScalars.filter {
                run = isNonStarter($0) ? run + 1 : 0
                return run <= runLimit
            }
        )
    }

    /// Returns whether the canonical decomposition of `scalar` begins with a non-starter.
    package static func isNonStarter(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar.value {
        // Latin, CJK ideographs and Hangul syllables skip the slower property lookup.
        case ..<0x300, 0x3400...0x9FFF, 0xAC00...0xD7A3: false
        // These Tibetan vowel signs have combining class 0 but decompose into two non-starters.
        case 0x0F73, 0x0F75, 0x0F81: true
        default: scalar.properties.canonicalCombiningClass != .notReordered
        }
    }

    /// Decodes the multi-byte sequence at `index` and advances past it. Returns nil and advances by
    /// one byte for ASCII and for malformed input.
    private static func nextScalar(
        in bytes: UnsafeRawBufferPointer,
        at index: inout Int
    ) -> Unicode.Scalar? {
        let lead = bytes[index]
        let continuations = (~lead).leadingZeroBitCount - 1
        index += 1
        guard (1...3).contains(continuations), index + continuations <= bytes.count else {
            return nil
        }
        var value = UInt32(lead & (0x3F >> UInt8(continuations)))
        for offset in 0..<continuations {
            let byte = bytes[index + offset]
            guard byte & 0xC0 == 0x80 else { return nil }
            value = value << 6 | UInt32(byte & 0x3F)
        }
        index += continuations
        return Unicode.Scalar(value)
    }
}
