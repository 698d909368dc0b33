import Encryption
package import MatrixModel
package import Primitives

/// An issuer of OpenID Connect ID tokens, which identify the user to a client that requests the
/// `openid` scope. ID tokens grant no access to this server. All nodes sign with the same key.
package struct IDTokenIssuer: Sendable {
    private static let lifetimeSeconds: UInt64 = 3_600

    private let seeds: RotatingKey

    package init(key: RotatingKey) { seeds = key.expanded(for: .idToken) }

    private static func signer(_ seed: SecretKey) -> (key: SigningKey, id: String) {
        guard let key = seed.withExposedBytes({ SigningKey(version: "1", seed: $0) }) else {
            preconditionFailure("cannot create a signing key from the secret")
        }
        return (key, Base64.encode(Cipher.sha256(key.publicKey).prefix(8), urlSafe: true))
    }

    /// The JWK Set with which clients verify the signatures (RFC 7517). ID tokens are short-lived,
    /// so the set has only the newest key and its predecessor.
    package var keySet: JSONValue {
        let keys = seeds.accepted.prefix(2).map(Self.signer).map { key, id -> JSONValue in
            [
                "kty": "OKP", "crv": "Ed25519", "use": "sig", "alg": "EdDSA", "kid": .string(id),
                "x": .string(Base64.encode(key.publicKey, urlSafe: true)),
            ]
        }
        return ["keys": .array(keys)]
    }

    package func mint(
        from issuer: String,
        of userID: UserID,
        for client: String,
        nonce: String?,
        now time: WallTime
    ) throws -> String {
        let now = time.milliseconds / 1_000
        let (key, keyID) = Self.signer(seeds.newest)
        let header: JSONValue = ["alg": "EdDSA", "typ": "JWT", "kid": .string(keyID)]
        var claims: JSONValue = [
            "iss": .string(issuer), "sub": .string(userID.raw), "aud": .string(client),
            "iat": .integer(Int64(now)), "exp": .integer(Int64(now + Self.lifetimeSeconds)),
        ]
        if let nonce { claims["nonce"] = .string(nonce) }
        let signed = [header, claims].map { Base64.encode($0.serialized(), urlSafe: true) }
            .joined(separator: ".")
        return signed + "." + Base64.encode(try key.sign(Array(signed.utf8)), urlSafe: true)
    }
}
