import MatrixModel
package import Primitives

/// The ID of an uploaded file, as in `mxc://SERVER/ID`.
///
/// The ID is 18 bytes in base64url: the partition of the owner's account, followed by random bytes
/// that make it unguessable.
package struct MediaID: Hashable, Sendable {
    package static let randomCount = 16
    package static let textCount = 24

    package let text: String
    /// The partition of the owner's account.
    package let partition: PartitionID

    /// - Parameter random: 16 fresh random bytes.
    package init(in partition: PartitionID, random: [UInt8]) {
        precondition(random.count == Self.randomCount, "the media ID does not have 16 random bytes")
        var writer = ByteWriter(reserving: 2 + Self.randomCount)
        writer.u16(partition.raw)
        writer.raw(random)
        text = Base64.encode(writer.bytes, urlSafe: true)
        self.partition = partition
    }

    /// The first half of the ID, followed by `...`. It identifies the file to an administrator, but
    /// lacks 72 of the random bits that a download needs.
    package var abbreviation: String { "\(text.prefix(Self.textCount / 2))..." }

    /// Returns the lowest ID with an abbreviation, or nil if the text is not an abbreviation.
    package static func first(abbreviatedAs text: String) -> MediaID? {
        guard text.hasSuffix("...") else { return nil }
        return MediaID(String(text.dropLast(3)) + String(repeating: "-", count: textCount / 2))
    }

    /// Parses an ID. Returns nil if the text is not a valid media ID.
    package init?(_ text: String) {
        guard text.utf8.count == Self.textCount,
            let bytes = Base64.decode(text.utf8, urlSafe: true), bytes.count == 2 + Self.randomCount
        else { return nil }
        self.text = text
        partition = PartitionID(UInt16(bytes[0]) << 8 | UInt16(bytes[1]))
    }
}
