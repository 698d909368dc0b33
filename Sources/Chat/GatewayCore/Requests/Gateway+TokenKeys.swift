package import Credentials
import Encryption
package import MatrixModel
import Primitives
import Queries
import Synchronization

/// The effects on Matrix sessions of a new token key, which follows a compromise of the server keys.
extension Gateway {
    /// The issuer of refreshable tokens for the current token key.
    package var refreshTokens: RefreshTokens { refreshTokens(for: node.rotatingKey.oldest) }

    func refreshTokens(for key: (generation: UInt32, key: SecretKey)) -> RefreshTokens {
        cachedRefreshTokens.withLock { cached in
            if let cached, cached.generation == key.generation { return cached.tokens }
            let tokens = RefreshTokens(key: key.key)
            cached = (key.generation, tokens)
            return tokens
        }
    }

    /// Returns whether a token was verified with a key that has been replaced since.
    package func hasObsoleteKey(_ mac: TokenMAC) -> Bool {
        mac.source.map { $0.generation != node.rotatingKey.oldest.generation } ?? false
    }

    /// Returns the error for an access token or refresh token that matches no session.
    ///
    /// A client deletes its encryption keys when its token is unknown. A token of a compromised key
    /// therefore causes a soft logout, and a node that lacked the token's key asks for a retry.
    package func refusal(
        ofUnknown token: String,
        as kind: AccessToken.Kind
    ) async throws -> MatrixError {
        let issuer = node.installationMark.issuer(of: token)
        guard issuer != .other else { return .otherInstallation }
        guard let partition = AccessToken.partition(of: token, kind) else { return .unknownToken() }
        if issuer == .unknown, kind == .access, try !reading.localView().mayHaveUnmarkedTokens() {
            return .otherInstallation
        }
        guard storesAccounts(partition) else { return .unknownToken() }
        if reading.isUnreachable(.keys), !reading.isUnreachable(partition) {
            // The token may have a key that this node lacks, unless its tag proves otherwise.
            guard refreshTokens.read(token, kind) != nil else {
                return .unknownToken(softLogout: true)
            }
        } else {
            _ = try await reading.latest(in: PartitionID.keys)
        }
        let generations = node.keyGenerations()
        guard let trusted = generations.trusted.indices.first else {
            return .awaitingServerKeys
        }
        // A refreshable token without a mark still has a tag that only its issuer can compute.
        if issuer == .unknown, kind != .access,
            generations.allSatisfy({ RefreshTokens(key: $0.secret).read(token, kind) == nil })
        {
            return .otherInstallation
        }
        guard trusted > 0 else { return .unknownToken() }
        let view = try await reading.latest(in: partition)
        for generation in generations[...trusted] {
            let mac =
                kind == .access
                ? AccessToken.mac(token, key: generation.secret)
                : RefreshTokens(key: generation.secret).read(token, kind)?.mac
            guard let mac, try view.owner(of: mac, in: partition) != nil else { continue }
            return generation.isCompromised ? .sessionExpired : .awaitingServerKeys
        }
        return .unknownToken()
    }
}

extension MatrixError {
    /// The error for a token that another installation issued.
    ///
    /// A soft logout is not safe, because OAuth has none and some clients ignore it. Status 503
    /// would let any client raise the server's error rate, which blocks upgrades.
    static let otherInstallation = MatrixError(
        .limitExceeded,
        "This session belongs to an earlier installation of the server. Stay signed in, and ask "
            + "your server administrator whether the data will be restored. If not, sign out.",
        fields: [JSONValue.Member("retry_after_ms", .integer(10_000))]
    )

    static let awaitingServerKeys = unavailable(
        "This node has not received the new server keys yet. Try again later."
    )
}
