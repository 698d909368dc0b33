package import MatrixModel
import Primitives

/// The content of a link that replaces one factor of an account. Its holder must present the other
/// factor.
package struct ResetLink: Sendable {
    /// The purpose of a link. The raw values are encoded, and differ from those of `AccountLink`.
    package enum Kind: UInt8, Sendable {
        case password = 16
        case secondFactor = 17
        /// A password link whose holder has presented the second factor. Only a form carries it.
        case verifiedPassword = 18
    }

    static let lifetimeMilliseconds: UInt64 = 3_600_000

    package var kind: Kind
    package let userID: UserID
    package let passwordVersion: UInt64
    let roleGeneration: UInt64
    let expiresAt: WallTime
    var creator: LinkCreator?

    var encoded: [UInt8] {
        var writer = ByteWriter(reserving: 128)
        writer.u8(kind.rawValue)
        writer.string(userID)
        writer.varint(passwordVersion)
        writer.varint(roleGeneration)
        creator?.encode(into: &writer)
        return writer.bytes
    }
}

extension ResetLink {
    init(_ encoded: [UInt8], expiresAt: WallTime) throws(DecodeError) {
        var reader = ByteReader(encoded)
        let number = try reader.u8()
        guard let kind = Kind(rawValue: number) else { throw .unknownKind(UInt64(number)) }
        self.kind = kind
        self.expiresAt = expiresAt
        userID = try reader.string()
        passwordVersion = try reader.varint()
        roleGeneration = try reader.varint()
        creator = LinkCreator(from: &reader)
        try reader.expectEnd()
    }
}
