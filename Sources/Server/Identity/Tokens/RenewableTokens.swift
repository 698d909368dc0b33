package import Encryption
import MatrixModel
package import Primitives

/// Tokens of devices that want their access token to end: beside it they have a refresh token, which gets the next two
/// (a *renewal*).
///
/// Whatever a device is given between two logins holds the same secret, of which the server keeps a MAC; the number of
/// the renewal that gave it out; when it ends; and a seal that only these servers can make. So one stored number tells
/// what is void: the latest renewal whose tokens the client uses. A renewal may be repeated, at
/// whichever node, and a cluster that goes on from a backup knows what was given out after that was made.
/// `Specs/Reference/Formats/AccessToken.md` draws them.
package struct RenewableTokens: Sendable {
    package struct Token: Sendable {
        /// Of the account.
        package let partition: PartitionID
        package let secret: [UInt8]
        package let renewal: UInt64
        /// `.zero` if the token never expires.
        package let endsAt: WallTime
        /// What is stored of the secret.
        package let mac: [UInt8]
        /// Names this very token.
        package let digest: Digest
    }

    private static let sealCount = 12

    private let seals: SecretKey
    private let secrets: SecretKey

    package init(key: SecretKey) {
        seals = key.expanded(for: .refreshTokenMAC)
        secrets = key.expanded(for: .refreshTokenSecret)
    }

    package func mac(of secret: [UInt8]) -> [UInt8] {
        Cipher.hmacSHA256(key: secrets, secret)
    }

    /// - Parameter secret: of the login: 32 bytes.
    package func mint(
        _ kind: AccessToken.Kind,
        _ partition: PartitionID,
        secret: [UInt8],
        renewal: UInt64,
        endsAt: WallTime
    ) -> String {
        precondition(secret.count == AccessToken.secretCount, "the secret of a login has 32 bytes")
        var writer = ByteWriter(reserving: kind.bytesCount)
        writer.raw(secret)
        writer.u64(renewal)
        writer.u64(endsAt.milliseconds)
        writer.raw(seal(writer.bytes, kind, partition).prefix(Self.sealCount))
        return AccessToken.mint(kind, partition, secret: writer.bytes)
    }

    /// Nil for whatever these servers did not give out.
    package func read(_ text: String, _ kind: AccessToken.Kind) -> Token? {
        guard let partition = AccessToken.partition(of: text, kind),
            let bytes = AccessToken.secret(of: text, kind)
        else { return nil }
        let content = Array(bytes.dropLast(Self.sealCount))
        let seal = seal(content, kind, partition)
        guard
            Cipher.constantTimeEquals(
                Array(seal.prefix(Self.sealCount)),
                Array(bytes.suffix(Self.sealCount))
            )
        else { return nil }
        var reader = ByteReader(content)
        guard let secret = try? reader.raw(AccessToken.secretCount),
            let renewal = try? reader.u64(), let endsAt = try? reader.u64()
        else { return nil }
        return Token(
            partition: partition,
            secret: Array(secret),
            renewal: renewal,
            endsAt: WallTime(milliseconds: endsAt),
            mac: mac(of: Array(secret)),
            digest: Digest(seal)
        )
    }

    private func seal(
        _ content: [UInt8],
        _ kind: AccessToken.Kind,
        _ partition: PartitionID
    ) -> [UInt8] {
        Cipher.hmacSHA256(key: seals, Array("\(kind.rawValue) \(partition.raw) ".utf8) + content)
    }
}
