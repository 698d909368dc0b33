import Encryption
import IdentityProviders
import MatrixModel
import Primitives
import Testing

/// Tests JWS verification with the RFC examples, forged or malformed tokens and unsuitable keys.
@Suite("JWS verification")
struct JWSTests {
    /// An example from RFC 7515 A.2, RFC 7515 A.3 or RFC 8037 A.4.
    struct Example: Sendable, CustomTestStringConvertible {
        let key: JSONValue
        let token: String
        var testDescription: String { key["kty"]?.string ?? "" }
    }

    static let examples = [
        Example(
            key: [
                "kty": "RSA", "e": "AQAB",
                "n":
                    "ofgWCuLjybRlzo0tZWJjNiuSfb4p4fAkd_wWJcyQoTbji9k0l8W26mPddxHmfHQp-Vaw-4qPCJrcS2mJPMEzP1Pt0Bm4d4QlL-yRT-SFd2lZS-pCgNMsD1W_YpRPEwOWvG6b32690r2jZ47soMZo9wGzjb_7OMg0LOL-bSf63kpaSHSXndS5z5rexMdbBYUsLA9e-KXBdQOS-UTo7WTBEMa2R2CapHg665xsmtdVMTBQY4uDZlxvb3qCo5ZwKh9kG4LT6_I5IhlJH7aGhyxXFvUK-DWNmoudF8NAco9_h9iaGNj8q2ethFkMLs91kzk2PAcDTW9gb54h4FRWyuXpoQ",
            ],
            token:
                "eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVlfQ.cC4hiUPoj9Eetdgtv3hF80EGrhuB__dzERat0XF9g2VtQgr9PJbu3XOiZj5RZmh7AAuHIm4Bh-0Qc_lF5YKt_O8W2Fp5jujGbds9uJdbF9CUAr7t1dnZcAcQjbKBYNX4BAynRFdiuB--f_nZLgrnbyTyWzO75vRK5h6xBArLIARNPvkSjtQBMHlb1L07Qe7K0GarZRmB_eSN9383LcOLn6_dO--xi12jzDwusC-eOkHWEsqtFZESc6BfI7noOPqvhJ1phCnvWh6IeYI2w9QOYEUipUTI8np6LbgGY9Fs98rqVt5AXLIhWkWywlVmtVrBp0igcN_IoypGlUPQGe77Rw"
        ),
        Example(
            key: [
                "kty": "EC", "crv": "P-256", "x": "f83OJ3D2xF1Bg8vub9tLe1gHMzV76e8Tus9uPHvRVEU",
                "y": "x_FEzRu9m36HLN_tue659LNpXW6pCyStikYjKIWI5a0",
            ],
            token:
                "eyJhbGciOiJFUzI1NiJ9.eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVlfQ.DtEhU3ljbEg8L38VWAfUAqOyKAM6-Xx-F4GawxaepmXFCgfTjDxw5djxLa8ISlSApmWQxfKTUJqPP3-Kg6NU1Q"
        ),
    ]

    @Test(
        "The RFC examples verify, and fail if one character changes",
        arguments: examples
    )
    func standards(example: Example) throws {
        let key = try #require(JWK(example.key))
        let token = try JWS(example.token)
        #expect(try token.claims(signedBy: [key]).values["iss"] == "joe")
        for offset in [60, example.token.utf8.count - 20] {
            var bytes = Array(example.token.utf8)
            bytes[offset] =
                bytes[offset] == UInt8(ascii: "A") ? UInt8(ascii: "B") : UInt8(ascii: "A")
            let altered = try JWS(String(decoding: bytes, as: UTF8.self))
            #expect(throws: JWTError.signature) { try altered.claims(signedBy: [key]) }
        }
    }

    private let signer = Signer()

    @Test("An unsigned token is rejected for every spelling of the algorithm none")
    func unsigned() throws {
        for name in ["none", "None", "NONE", ""] {
            let text = signer.token(header: ["alg": .string(name), "kid": "k"], ["sub": "1"]) { _ in
                []
            }
            #expect(throws: JWTError.algorithm) {
                try JWS(text).claims(signedBy: [signer.published])
            }
        }
    }

    @Test("A token signed with the public key as an HMAC secret is rejected")
    func sharedSecret() throws {
        for secret in [signer.key.publicKey, Array(signer.jwk.serialized())] {
            for name in ["HS256", "RS256", "ES256"] {
                let text = signer.token(header: ["alg": .string(name), "kid": "k"], ["sub": "1"]) {
                    Cipher.hmacSHA256(key: secret, $0)
                }
                #expect(throws: JWTError.algorithm) {
                    try JWS(text).claims(signedBy: [signer.published])
                }
            }
        }
    }

    @Test("A token with a key ID is verified only with that key")
    func names() throws {
        let other = Signer(seed: 2, name: "other")
        let both = [other.published, signer.published]
        #expect(
            try JWS(signer.token(["sub": "1"])).claims(signedBy: both).values["sub"] == "1"
        )
        #expect(throws: JWTError.unknownKey) {
            try JWS(other.token(["sub": "1"])).claims(signedBy: [signer.published])
        }
        let borrowed = signer.token(header: ["alg": "EdDSA", "kid": "other"], ["sub": "1"])
        #expect(throws: JWTError.signature) {
            try JWS(borrowed).claims(signedBy: both)
        }
        let nameless = signer.token(header: ["alg": "EdDSA"], ["sub": "1"])
        #expect(try JWS(nameless).claims(signedBy: both).values["sub"] == "1")
    }

    @Test("A malformed token or one with an unsupported critical header is rejected")
    func malformed() {
        let critical = signer.token(
            header: ["alg": "EdDSA", "kid": "k", "crit": ["b64"], "b64": false],
            ["sub": "1"]
        )
        for text in ["", "a.b", "a.b.c", "..", "e30.e30.", "e30..e30.x", critical] {
            #expect(throws: JWTError.malformed, "\(text)") { try JWS(text) }
        }
    }

    @Test("Encryption keys, weak keys and keys of unsupported types verify no signature")
    func keys() {
        var sealing = signer.jwk
        sealing["use"] = "enc"
        #expect(JWK(sealing) == nil)
        #expect(JWK(["kty": "oct", "k": "c2VjcmV0"]) == nil)
        #expect(JWK(["kty": "EC", "crv": "P-521", "x": "AA", "y": "AA"]) == nil)
        let short = PublicKey.rsa(modulus: [UInt8](repeating: 0xFF, count: 128), exponent: [3])
        #expect(!short.isValid([UInt8](repeating: 0, count: 128), of: []))
        let nowhere = PublicKey.p256(
            x: [UInt8](repeating: 1, count: 32),
            y: [UInt8](repeating: 1, count: 32)
        )
        #expect(!nowhere.isValid([UInt8](repeating: 1, count: 64), of: []))
    }
}

/// A test signer that issues tokens as an OpenID provider does.
struct Signer: Sendable {
    let key: SigningKey
    let name: String

    init(seed: UInt8 = 1, name: String = "k") {
        key = SigningKey(version: "1", seed: [UInt8](repeating: seed, count: 32))!
        self.name = name
    }

    var jwk: JSONValue {
        [
            "kty": "OKP", "crv": "Ed25519", "kid": .string(name), "alg": "EdDSA", "use": "sig",
            "x": .string(Base64.encode(key.publicKey, urlSafe: true)),
        ]
    }
    var published: JWK { JWK(jwk)! }

    func token(
        header: JSONValue? = nil,
        _ claims: JSONValue,
        signature: (([UInt8]) -> [UInt8])? = nil
    ) -> String {
        let header = header ?? ["alg": "EdDSA", "kid": .string(name)]
        let text = [header, claims].map { Base64.encode($0.serialized(), urlSafe: true) }
            .joined(separator: ".")
        let message = Array(text.utf8)
        let signed = signature?(message) ?? (try! key.sign(message))
        return text + "." + Base64.encode(signed, urlSafe: true)
    }
}
