/// An index of an answer's text, which finds the messages that the answer quotes literally.
package struct QuotationMatcher {
    private static let passageBytes = 24
    private static let longWordBytes = 8
    private static let shortWordBytes = 4
    /// The limits of the work for one answer. A model receives only the start of a long message.
    private static let answerBytesMax = 32_000
    private static let messageBytesMax = 2_000

    private let passages: Set<ArraySlice<UInt8>>
    private let words: Set<ArraySlice<UInt8>>
    private let answer: [UInt8]

    package init(_ text: String) {
        answer = Array(text.utf8.prefix(Self.answerBytesMax))
        passages = Set(Self.passages(of: answer, bytes: Self.passageBytes))
        words = Set(Self.words(of: answer))
    }

    /// Returns whether the answer contains a passage of a message, the whole of a short message, or
    /// one of its words with a digit, which may be a password or a phone number.
    ///
    /// - Parameter countsLongWords: Whether one long word in common is also a quotation.
    package func quotes(_ text: String, countsLongWords: Bool) -> Bool {
        let message = Array(text.utf8.prefix(Self.messageBytesMax))
        if (Self.shortWordBytes..<Self.passageBytes).contains(message.count),
            Self.passages(of: answer, bytes: message.count).contains(message[...])
        {
            return true
        }
        return !passages.isDisjoint(with: Self.passages(of: message, bytes: Self.passageBytes))
            || words.intersection(Self.words(of: message)).contains {
                $0.contains(where: Self.isDigit)
                    || countsLongWords && $0.count >= Self.longWordBytes
            }
    }

    private static func passages(of text: [UInt8], bytes: Int) -> some Sequence<ArraySlice<UInt8>> {
        text.indices.dropLast(bytes - 1).lazy.map { text[$0..<$0 + bytes] }
    }

    /// Returns the runs of ASCII letters and digits.
    private static func words(of text: [UInt8]) -> [ArraySlice<UInt8>] {
        let letters = UInt8(ascii: "a")...UInt8(ascii: "z")
        return text.split { !isDigit($0) && !letters.contains($0 | 0x20) }.filter {
            $0.count >= shortWordBytes
        }
    }

    private static func isDigit(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
    }
}
