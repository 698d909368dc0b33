package import Encryption
import MatrixModel
package import Primitives

/// An issuer and verifier of refresh tokens and the expiring access tokens that accompany them.
///
/// All tokens of one login contain the same secret, of which the server stores a MAC. Each token
/// also contains the generation of the refresh that issued it, its expiry time and an
/// authentication tag that only this server can compute.
///
/// One stored number, the latest generation that the client has used, therefore determines which
/// tokens are revoked. A refresh can be retried on any node, and a cluster that was restored from a
/// backup recognises tokens that were issued after the backup. See
/// `Specs/Formats/AccessToken.md`.
package struct RefreshTokens: Sendable {
    /// The decoded content of a verified token.
    package struct Token: Sendable {
        /// The account's partition.
        package let partition: PartitionID
        package let secret: [UInt8]
        package let generation: UInt64
        /// `.zero` if the token never expires.
        package let expiresAt: WallTime
        /// For a refresh token, the generation of the token that was exchanged for it.
        package let parent: UInt64
        /// The MAC of the secret, which the server stores.
        package let mac: [UInt8]
        /// Uniquely identifies this token.
        package let digest: Digest
    }

    private static let tagCount = 12

    private let tagKey: SecretKey
    private let secretKey: SecretKey

    package init(key: SecretKey) {
        tagKey = key.expanded(for: .refreshTokenMAC)
        secretKey = key.expanded(for: .refreshTokenSecret)
    }

    package func mac(of secret: [UInt8]) -> [UInt8] {
        Cipher.hmacSHA256(key: secretKey, secret)
    }

    /// Issues a token.
    ///
    /// - Parameter secret: The 32-byte secret of the login.
    /// - Parameter parent: The value that a refresh token contains instead of `expiresAt`.
    package func mint(
        _ kind: AccessToken.Kind,
        _ partition: PartitionID,
        secret: [UInt8],
        generation: UInt64,
        expiresAt: WallTime,
        parent: UInt64 = 0
    ) -> String {
        precondition(
            secret.count == AccessToken.secretCount,
            "the login secret is not 32 bytes long"
        )
        var writer = ByteWriter(reserving: kind.bytesCount)
        writer.raw(secret)
        writer.u64(generation)
        writer.u64(kind == .refresh ? parent : expiresAt.milliseconds)
        writer.raw(tag(writer.bytes, kind, partition).prefix(Self.tagCount))
        return AccessToken.mint(kind, partition, secret: writer.bytes)
    }

    /// Verifies and decodes a token. Returns nil if this server did not issue it.
    package func read(_ text: String, _ kind: AccessToken.Kind) -> Token? {
        guard let partition = AccessToken.partition(of: text, kind),
            let bytes = AccessToken.secret(of: text, kind)
        else { return nil }
        let content = Array(bytes.dropLast(Self.tagCount))
        let tag = tag(content, kind, partition)
        guard
            Cipher.constantTimeEquals(
                Array(tag.prefix(Self.tagCount)),
                Array(bytes.suffix(Self.tagCount))
            )
        else { return nil }
        var reader = ByteReader(content)
        guard let secret = try? reader.raw(AccessToken.secretCount),
            let generation = try? reader.u64(), let last = try? reader.u64()
        else { return nil }
        return Token(
            partition: partition,
            secret: Array(secret),
            generation: generation,
            expiresAt: kind == .refresh ? .zero : WallTime(milliseconds: last),
            parent: kind == .refresh ? last : 0,
            mac: mac(of: Array(secret)),
            digest: Digest(tag)
        )
    }

    private func tag(
        _ content: [UInt8],
        _ kind: AccessToken.Kind,
        _ partition: PartitionID
    ) -> [UInt8] {
        Cipher.hmacSHA256(key: tagKey, Array("\(kind.rawValue) \(partition.raw) ".utf8) + content)
    }
}
