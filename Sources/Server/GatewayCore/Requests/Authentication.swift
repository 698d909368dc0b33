package import Encryption
import HTTPService
import Homeserver
package import Identity
import Keyspace
package import MatrixModel
package import Primitives
package import Reading

/// What is known of a token before its session is looked up.
package struct TokenMAC: Sendable {
    /// What its row goes by.
    package let bytes: [UInt8]
    /// What its session is remembered by.
    package let digest: Digest
    /// The account's.
    package let partition: PartitionID
    /// Of a token that is renewed.
    var lease: Lease?

    struct Lease: Sendable {
        /// Which renewal gave it out.
        let renewal: UInt64
        let endsAt: WallTime
    }
}

extension Gateway {
    func token(of request: HTTPRequest) -> String? {
        if let token = request.bearerToken { return token }
        guard settings.isTokenInQueryAccepted, !request.queryBytes.isEmpty else { return nil }
        return request.query("access_token").flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Says it also to who sent one where none is taken.
    func missingToken(in request: HTTPRequest) -> MatrixError {
        guard request.query("access_token") != nil else { return .missingToken }
        return MatrixError(
            .missingToken,
            "This server does not accept access tokens in the URL. Use the Authorization header."
        )
    }

    package func mac(of token: String) throws(MatrixError) -> TokenMAC {
        if let token = renewable(token, .ending) {
            return TokenMAC(
                bytes: token.mac,
                digest: token.digest,
                partition: token.partition,
                lease: .init(renewal: token.renewal, endsAt: token.endsAt)
            )
        }
        guard let partition = AccessToken.partition(of: token), isHome(partition) else {
            throw .unknownToken()
        }
        let mac = AccessToken.mac(token, key: node.tokenKey)
        return TokenMAC(bytes: mac, digest: Digest(mac), partition: partition)
    }

    /// A token that these servers gave to a device that renews them.
    package func renewable(_ text: String, _ kind: AccessToken.Kind) -> RenewableTokens.Token? {
        renewable.read(text, kind).flatMap { isHome($0.partition) ? $0 : nil }
    }

    /// Whether accounts can be in this partition.
    package func isHome(_ partition: PartitionID) -> Bool {
        (1...node.map.count).contains(Int(partition.raw))
    }

    /// The session of a token, once this node would know if that had been revoked.
    package func confirmed(_ mac: TokenMAC) async throws -> Session {
        let holds = await withCheckedContinuation { continuation in
            remembered.confirm(mac.partition) { continuation.resume(returning: $0) }
        }
        guard holds else { throw MatrixError.outOfTouch }
        if let session = sessions.session(of: mac.digest) { return session }
        return try await lookUp(mac)
    }

    /// The session of a token that the cache does not know.
    func lookUp(_ mac: TokenMAC) async throws -> Session {
        let generation = sessions.generation
        guard let owner = try await reading.session(mac.bytes, in: mac.partition) else {
            throw MatrixError.unknownToken()
        }
        if let lease = mac.lease { try await takeUp(lease.renewal, of: mac.bytes, from: owner) }
        let session = Session(
            userID: owner.userID,
            deviceID: owner.deviceID,
            keyID: owner.keyID,
            partition: mac.partition,
            isLocked: owner.isLocked
        )
        sessions.insert(session, for: mac.digest, generation: generation)
        return session
    }

    /// Records that a client uses what a renewal gave it, before anything is done for it: then the refresh tokens before
    /// are void.
    package func takeUp(
        _ renewal: UInt64,
        of tokenMAC: [UInt8],
        from owner: TokenOwner
    ) async throws(MatrixError) {
        guard Renewal.isLater(renewal, than: owner.renewal) else { return }
        let command = TakeUpRenewal(userID: owner.userID, tokenMAC: tokenMAC, renewal: renewal)
        _ = try await perform(.takeUpRenewal(command), in: node.map.partition(of: owner.userID))
    }

    /// Whether a session that was valid a moment ago is known without a read to be so still.
    package func isCached(_ mac: TokenMAC) -> Bool { sessions.session(of: mac.digest) != nil }

    /// The session that a token has by now; nil where it is void, or another device's.
    package func current(_ mac: TokenMAC, of session: Session) async throws -> Session? {
        do {
            let now = try await lookUp(mac)
            return now.userID == session.userID && now.deviceID == session.deviceID ? now : nil
        } catch let error as MatrixError where error.code == .unknownToken {
            return nil
        }
    }
}
