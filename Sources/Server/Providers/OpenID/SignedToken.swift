import Encryption
package import MatrixModel
import Primitives

/// How providers may sign. Which one a key signs by is the key's to say: a token that names another one is refused.
package enum SignatureAlgorithm: String, Sendable, CaseIterable {
    case rs256 = "RS256"
    case es256 = "ES256"
    case edDSA = "EdDSA"
}

/// A key that a provider signs with (RFC 7517).
package struct PublishedKey: Sendable {
    package let name: String?
    package let algorithm: SignatureAlgorithm
    private let key: Key

    private enum Key: Sendable {
        case digested(PublicKey)
        case ed25519(VerifyKey)
    }

    /// Nil for what signs no tokens, or in no way that is known here.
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

/// A token that a provider signed (RFC 7515), taken apart. What it claims is read only once the signature was checked.
package struct SignedToken: Sendable {
    private static let bytesMax = 64 << 10
    private static let limits = JSONLimits(bytes: bytesMax, depth: 32, values: 10_000)

    /// Of the key.
    package let keyName: String?
    private let algorithm: String
    private let claims: [UInt8]
    private let message: [UInt8]
    private let signature: [UInt8]

    package init(_ text: String) throws(TokenFlaw) {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        guard text.utf8.count <= Self.bytesMax, parts.count == 3,
            let head = Base64.decode(parts[0].utf8, urlSafe: true),
            let header = try? JSONValue(parsing: head, limits: Self.limits),
            let algorithm = header["alg"]?.string,
            // What must be understood, and is not.
            header["crit"] == nil,
            let claims = Base64.decode(parts[1].utf8, urlSafe: true),
            let signature = Base64.decode(parts[2].utf8, urlSafe: true)
        else { throw .malformed }
        self.algorithm = algorithm
        keyName = header["kid"]?.string
        self.claims = claims
        self.signature = signature
        message = Array((parts[0] + "." + parts[1]).utf8)
    }

    /// The keys that may have signed it: the one it names, or else all of its kind.
    package func keys(among keys: [PublishedKey]) -> [PublishedKey] {
        keys.filter { keyName == nil ? $0.algorithm.rawValue == algorithm : $0.name == keyName }
    }

    /// What it claims, signed with one of the keys.
    package func claims(signedBy keys: [PublishedKey]) throws(TokenFlaw) -> TokenClaims {
        guard SignatureAlgorithm(rawValue: algorithm) != nil else { throw .algorithm }
        let keys = self.keys(among: keys)
        guard !keys.isEmpty else { throw .unknownKey }
        let fitting = keys.filter { $0.algorithm.rawValue == algorithm }
        guard !fitting.isEmpty else { throw .algorithm }
        guard fitting.prefix(Self.triedMax).contains(where: { $0.isValid(signature, of: message) })
        else { throw .signature }
        guard let values = try? JSONValue(parsing: claims, limits: Self.limits) else {
            throw .malformed
        }
        return TokenClaims(values)
    }

    /// Each costs a computation.
    private static let triedMax = 4
}
