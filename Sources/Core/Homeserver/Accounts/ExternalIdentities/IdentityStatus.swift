package import Primitives

/// The most recent information that a provider returned about a linked identity.
package struct IdentityStatus: Sendable, Hashable {
    package var identity: ExternalIdentity
    /// The last time that the provider accepted the user, or `.zero` if it has since refused them.
    package var confirmedAt: WallTime
    /// The OIDC refresh token with which the server revalidates the user.
    package var refreshToken: String?
    /// The display name that the provider last returned. The profile may have a different one.
    package var displayName: String?

    package init(
        of identity: ExternalIdentity,
        confirmedAt: WallTime,
        refreshToken: String? = nil,
        displayName: String? = nil
    ) {
        self.identity = identity
        self.confirmedAt = confirmedAt
        self.refreshToken = refreshToken
        self.displayName = displayName
    }

    func encode(into writer: inout ByteWriter) {
        identity.encode(into: &writer)
        writer.varint(confirmedAt)
        writer.optional(refreshToken)
        writer.optional(displayName)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        identity = try ExternalIdentity(from: &reader)
        confirmedAt = try reader.wallTime()
        refreshToken = try reader.optionalString()
        displayName = try reader.optionalString()
    }
}

extension Factors {
    /// Returns the status of a linked identity, or nil if none has been recorded.
    package func status(of identity: ExternalIdentity) -> IdentityStatus? {
        identityStatuses.first { $0.identity == identity }
    }
}
