import Encryption
package import MatrixModel
import Primitives

/// The supported JWS algorithms. The key determines the algorithm, and a token that specifies a
/// different one is rejected.
package enum SignatureAlgorithm: String, Sendable, CaseIterable {
    case rs256 = "RS256"
    case es256 = "ES256"
    case edDSA = "EdDSA"
}

/// A JSON Web Key (RFC 7517) that verifies the signatures of an OIDC provider.
package struct JWK: Sendable {
    package let name: String?
    package let algorithm: SignatureAlgorithm
    private let key: Key

    private enum Key: Sendable {
        case digested(PublicKey)
        case ed25519(VerifyKey)
    }

    /// Returns nil if the key is not a signing key or its algorithm is unsupported.
    package init?(_ value: JSONValue) {
        guard value["use"]?.string ?? "sig" == "sig" else { return nil }
        func number(_ name: String) -> [UInt8]? {
            value[name]?.string.flatMap { Base64.decode($0, urlSafe: true) }
        }
        switch (value["kty"]?.string, value["crv"]?.string) {
        case ("RSA", _):
            guard let n = number("n"), let e = number("e") else { return nil }
            (algorithm, key) = (.rs256, .digested(.rsa(modulus: n, exponent: e)))
        case ("EC", "P-256"):
            guard let x = number("x"), let y = number("y") else { return nil }
            (algorithm, key) = (.es256, .digested(.p256(x: x, y: y)))
        case ("OKP", "Ed25519"):
            guard let x = number("x"), let verifying = VerifyKey(x) else { return nil }
            (algorithm, key) = (.edDSA, .ed25519(verifying))
        default: return nil
        }
        guard value["alg"]?.string ?? algorithm.rawValue == algorithm.rawValue else { return nil }
        name = value["kid"]?.string
    }

    package func isValid(_ signature: [UInt8], of message: [UInt8]) -> Bool {
        switch key {
        case .digested(let key): key.isValid(signature, of: message)
        case .ed25519(let key): key.isValid(signature, of: message)
        }
    }
}

/// A parsed JSON Web Signature (RFC 7515) from an OIDC provider. Its claims are parsed only after
/// the signature has been verified.
package struct JWS: Sendable {
    private static let bytesMax = 64 << 10
    private static let limits = JSONLimits(bytes: bytesMax, depth: 32, values: 10_000)

    /// The `kid` header, which identifies the signing key.
    package let keyID: String?
    private let algorithm: String
    private let claims: [UInt8]
    private let message: [UInt8]
    private let signature: [UInt8]

    package init(_ text: String) throws(JWTError) {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        guard text.utf8.count <= Self.bytesMax, parts.count == 3,
            let head = Base64.decode(parts[0].utf8, urlSafe: true),
            let header = try? JSONValue(parsing: head, limits: Self.limits),
            let algorithm = header["alg"]?.string,
            // No critical header extensions are supported.
            header["crit"] == nil,
            let claims = Base64.decode(parts[1].utf8, urlSafe: true),
            let signature = Base64.decode(parts[2].utf8, urlSafe: true)
        else { throw .malformed }
        self.algorithm = algorithm
        keyID = header["kid"]?.string
        self.claims = claims
        self.signature = signature
        message = Array((parts[0] + "." + parts[1]).utf8)
    }

    /// Returns the candidate signing keys: those with the token's key ID or, if it has none, all
    /// keys for its algorithm.
    package func keys(among keys: [JWK]) -> [JWK] {
        keys.filter { keyID == nil ? $0.algorithm.rawValue == algorithm : $0.name == keyID }
    }

    /// Verifies the signature against `keys` and returns the claims.
    package func claims(signedBy keys: [JWK]) throws(JWTError) -> TokenClaims {
        guard SignatureAlgorithm(rawValue: algorithm) != nil else { throw .algorithm }
        let keys = self.keys(among: keys)
        guard !keys.isEmpty else { throw .unknownKey }
        let matching = keys.filter { $0.algorithm.rawValue == algorithm }
        guard !matching.isEmpty else { throw .algorithm }
        guard
            matching.prefix(Self.candidateKeysMax).contains(where: {
                $0.isValid(signature, of: message)
            })
        else { throw .signature }
        guard let values = try? JSONValue(parsing: claims, limits: Self.limits) else {
            throw .malformed
        }
        return TokenClaims(values)
    }

    /// The maximum number of keys to try, because each verification is expensive.
    private static let candidateKeysMax = 4
}
