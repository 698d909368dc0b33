import Primitives

/// The opaque ID of one of a user's devices. It has 1 to 255 bytes and no control characters,
/// because it is displayed and logged.
package struct DeviceID: MatrixIdentifier {
    package let raw: String

    package init?(_ text: String) {
        guard (1...identifierBytesMax).contains(text.utf8.count),
            text.utf8.allSatisfy({ $0 >= 0x20 && $0 != 0x7F })
        else { return nil }
        raw = text
    }

    package init(trusted text: String) { raw = text }
}
