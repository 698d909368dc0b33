package import Encryption
package import MatrixModel
package import Primitives

/// The WebAuthn ceremonies for passkeys and security keys, which are used as a second factor.
///
/// Attestation is not requested, so a user who knows the password may register any authenticator.
/// This type is stateless: the account stores its passkeys and the challenges that were used.
///
/// - SeeAlso: <https://www.w3.org/TR/webauthn-3/>
package struct Passkeys: Sendable {
    /// A passkey that is registered for an account.
    package struct RegisteredPasskey: Sendable, Hashable {
        package let id: [UInt8]
        package let publicKey: [UInt8]
        package let signCount: UInt32
        package init(id: [UInt8], publicKey: [UInt8], signCount: UInt32) {
            self.id = id
            self.publicKey = publicKey
            self.signCount = signCount
        }
    }

    /// A verified assertion. It takes effect only after the account has recorded the challenge's
    /// ID, which prevents replay.
    package struct Assertion: Sendable, Hashable {
        package let id: [UInt8]
        package let signCount: UInt32
        package let challenge: [UInt8]
        package let challengeExpiresAt: WallTime
    }

    private static let challengeIDCount = 16
    private static let signatureBytesMax = 512

    private let challenges: EncryptedTokenCodec
    private let handles: SecretKey

    package init(key: RotatingKey, permanentKey: SecretKey) {
        challenges = EncryptedTokenCodec(key: key, for: .passkeyChallenge)
        handles = permanentKey.expanded(for: .passkeyUserHandle)
    }

    // MARK: Challenges

    /// Returns the `PublicKeyCredentialCreationOptionsJSON` with which a browser creates a passkey.
    ///
    /// - Parameter credentials: The account's existing passkeys, which must not be registered
    ///   again.
    /// - Parameter nonce: 12 fresh random bytes.
    package func creationOptions(
        for holder: PasskeyHolder,
        at relyingParty: RelyingParty,
        excluding credentials: [RegisteredPasskey],
        now: WallTime,
        nonce: [UInt8]
    ) -> JSONValue {
        let challenge = WebAuthnChallenge(purpose: .register, holder: holder)
        // The user handle reveals nothing about the user. It is stable, so a device holds one
        // passkey per user.
        let handle = Cipher.hmacSHA256(key: handles, Array(holder.userID.utf8))
        return [
            "rp": ["id": .string(relyingParty.host), "name": .string(relyingParty.host)],
            "user": [
                "id": .string(Base64.encode(handle, urlSafe: true)),
                "name": .string(holder.userID.raw), "displayName": .string(holder.userID.raw),
            ],
            "challenge": .string(challenge.sealed(by: challenges, now: now, nonce: nonce)),
            "pubKeyCredParams": .array(
                PasskeyKey.Kind.allCases.map {
                    ["type": "public-key", "alg": .integer($0.rawValue)]
                }
            ),
            "timeout": .integer(Int64(WebAuthnChallenge.lifetime)),
            "excludeCredentials": Self.list(credentials),
            // The user name was entered with the password, and security keys can store only a few
            // resident keys.
            "authenticatorSelection": [
                "residentKey": "discouraged", "requireResidentKey": false,
                "userVerification": "preferred",
            ],
            "attestation": "none",
        ]
    }

    /// Returns the `PublicKeyCredentialRequestOptionsJSON` with which a browser requests an
    /// assertion from one of the account's passkeys.
    package func requestOptions(
        for holder: PasskeyHolder,
        at relyingParty: RelyingParty,
        by credentials: [RegisteredPasskey],
        now: WallTime,
        nonce: [UInt8]
    ) -> JSONValue {
        let challenge = WebAuthnChallenge(purpose: .authenticate, holder: holder)
        return [
            "rpId": .string(relyingParty.host),
            "challenge": .string(challenge.sealed(by: challenges, now: now, nonce: nonce)),
            "timeout": .integer(Int64(WebAuthnChallenge.lifetime)),
            "allowCredentials": Self.list(credentials), "userVerification": "preferred",
        ]
    }

    private static func list(_ credentials: [RegisteredPasskey]) -> JSONValue {
        .array(
            credentials.map {
                ["type": "public-key", "id": .string(Base64.encode($0.id, urlSafe: true))]
            }
        )
    }

    // MARK: Responses

    /// Verifies a registration response and returns the new passkey.
    ///
    /// - Parameter response: The client data and authenticator data, each in base64url, separated
    ///   by a dot.
    /// - SeeAlso: <https://www.w3.org/TR/webauthn-3/#sctn-registering-a-new-credential>
    package func verifyRegistration(
        _ response: String,
        by holder: PasskeyHolder,
        at relyingParty: RelyingParty,
        now: WallTime
    ) throws(PasskeyError) -> RegisteredPasskey {
        let parts = try Self.parts(of: response, count: 2)
        let client = try PasskeyClientData(parts[0], for: .register, at: relyingParty)
        _ = try end(of: client.challenge, for: .register, holder, now: now)
        let data = try AuthenticatorData(parts[1], for: relyingParty)
        guard let created = data.passkey else { throw .malformed }
        _ = try PasskeyKey(cose: created.key[...])
        return RegisteredPasskey(id: created.id, publicKey: created.key, signCount: data.signCount)
    }

    /// Verifies that the user holds one of the account's passkeys.
    ///
    /// - Parameter response: The credential ID, client data, authenticator data and signature, each
    ///   in base64url, separated by dots.
    /// - SeeAlso: <https://www.w3.org/TR/webauthn-3/#sctn-verifying-assertion>
    package func verifyAssertion(
        _ response: String,
        by holder: PasskeyHolder,
        at relyingParty: RelyingParty,
        credentials: [RegisteredPasskey],
        now: WallTime
    ) throws(PasskeyError) -> Assertion {
        let parts = try Self.parts(of: response, count: 4)
        guard let passkey = credentials.first(where: { $0.id == parts[0] }) else {
            throw .unknownPasskey
        }
        let client = try PasskeyClientData(parts[1], for: .authenticate, at: relyingParty)
        let end = try end(of: client.challenge, for: .authenticate, holder, now: now)
        let data = try AuthenticatorData(parts[2], for: relyingParty)
        guard data.passkey == nil, parts[3].count <= Self.signatureBytesMax else {
            throw .malformed
        }
        let key = try PasskeyKey(cose: passkey.publicKey[...])
        guard key.verifies(parts[2], clientDataHash: client.hash, for: relyingParty, as: parts[3])
        else {
            throw .wrongSignature
        }
        // Authenticators without a signature counter always report 0.
        guard data.signCount > passkey.signCount || data.signCount == 0 && passkey.signCount == 0
        else { throw .cloned }
        return Assertion(
            id: passkey.id,
            signCount: data.signCount,
            challenge: Array(
                Cipher.sha256(Array(client.challenge.utf8)).prefix(Self.challengeIDCount)
            ),
            challengeExpiresAt: end
        )
    }

    private func end(
        of challenge: String,
        for purpose: WebAuthnChallenge.Purpose,
        _ holder: PasskeyHolder,
        now: WallTime
    ) throws(PasskeyError) -> WallTime {
        let expected = WebAuthnChallenge(purpose: purpose, holder: holder)
        guard let end = expected.expiry(of: challenge, by: challenges, now: now) else {
            throw .stale
        }
        return end
    }

    private static func parts(of response: String, count: Int) throws(PasskeyError) -> [[UInt8]] {
        let limit = PasskeyClientData.bytesMax + AuthenticatorData.bytesMax + 2_048
        guard response.utf8.count <= Base64.encodedCount(limit) else { throw .malformed }
        let parts = response.utf8.split(
            separator: UInt8(ascii: "."),
            omittingEmptySubsequences: false
        )
        .compactMap { Base64.decode($0, urlSafe: true) }
        guard parts.count == count, parts.allSatisfy({ !$0.isEmpty }) else { throw .malformed }
        return parts
    }
}
