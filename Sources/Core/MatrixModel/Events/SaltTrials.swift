import Crypto

/// A calculator for the IDs that one event has with different salts. It is used to find a create
/// event whose room ID maps to a given partition.
///
/// The bytes before the salt, including the content, are hashed once, so the cost of an attempt
/// does not depend on the content's length.
package struct SaltTrials {
    private let whole: Text
    private let redacted: Text
    private let isURLSafe: Bool

    /// A hash input with a fixed prefix and suffix and a variable middle.
    private struct Text {
        let beginning: SHA256
        let end: [UInt8]

        func hash(_ write: (inout [UInt8]) -> Void) -> [UInt8] {
            var rest: [UInt8] = []
            rest.reserveCapacity(end.count + 80)
            write(&rest)
            rest += end
            var hash = beginning
            hash.update(data: rest)
            return Array(hash.finalize())
        }
    }

    init(_ layout: EventLayout, redactedContent: [UInt8], urlSafe isURLSafe: Bool) {
        func text(_ content: [UInt8], redacts: EventID?) -> Text {
            var beginning: [UInt8] = []
            layout.writeBeginning(content: content, to: &beginning)
            var end: [UInt8] = []
            layout.writeEnd(redacts: redacts, signatures: [], to: &end)
            var hash = SHA256()
            hash.update(data: beginning)
            return Text(beginning: hash, end: end)
        }
        whole = text(layout.draft.content, redacts: layout.draft.redacts)
        redacted = text(redactedContent, redacts: nil)
        self.isURLSafe = isURLSafe
    }

    package func eventID(salt: [UInt8]) -> EventID {
        let contentHash = whole.hash {
            EventLayout.writeMiddle(contentHash: nil, salt: salt, to: &$0)
        }
        let referenceHash = redacted.hash {
            EventLayout.writeMiddle(contentHash: contentHash, salt: [], to: &$0)
        }
        return EventID(referenceHash: referenceHash, urlSafe: isURLSafe)
    }
}
