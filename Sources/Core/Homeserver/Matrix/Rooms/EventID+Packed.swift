import MatrixModel
import Primitives

/// The packed form of event IDs, which stored events and the `eventByID` table use.
///
/// An ID that is the URL-safe Base64 of a hash becomes a zero byte followed by the 32 bytes of the
/// hash. Any other ID is its UTF-8 text, which never contains a zero byte.
extension EventID {
    var packed: [UInt8] {
        var text = raw
        return text.withUTF8 { text in
            let encoded = UnsafeBufferPointer(rebasing: text.dropFirst())
            // The last character has two unused bits. An ID in which they are set is a different
            // ID, so it must not have the same packed form.
            guard text.first == UInt8(ascii: "$"), encoded.count == 43,
                "AEIMQUYcgkosw048".utf8.contains(encoded[42]),
                let hash = Base64.read(encoded, urlSafe: true)
            else { return Array(text) }
            return [0] + hash
        }
    }

    init(packed: ArraySlice<UInt8>) {
        if packed.first == 0, packed.count == 33 {
            self.init(referenceHash: Array(packed.dropFirst()))
        } else {
            self.init(trusted: String(decoding: packed, as: UTF8.self))
        }
    }
}
