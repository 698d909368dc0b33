package import Encryption
package import MatrixModel
package import Primitives

/// Passkeys and security keys as a second factor (<https://www.w3.org/TR/webauthn-3/>), without attestation: whoever
/// knows the password may bring what they like. Nothing is kept here; the account knows its passkeys, and which
/// questions were answered.
package struct Passkeys: Sendable {
    /// One that an account has.
    package struct Known: Sendable, Hashable {
        package let id: [UInt8]
        package let publicKey: [UInt8]
        package let signCount: UInt32
        package init(id: [UInt8], publicKey: [UInt8], signCount: UInt32) {
            self.id = id
            self.publicKey = publicKey
            self.signCount = signCount
        }
    }

    /// A right answer. It counts once the account has recorded the question's name: nobody can give it again.
    package struct Proof: Sendable, Hashable {
        package let id: [UInt8]
        package let signCount: UInt32
        package let question: [UInt8]
        package let questionEndsAt: WallTime
    }

    private static let questionNameCount = 16
    private static let signatureBytesMax = 512

    private let questions: SealedNotes
    private let handles: SecretKey

    package init(key: SecretKey) {
        questions = SealedNotes(key: key, for: .passkeyChallenge)
        handles = key.expanded(for: .passkeyUserHandle)
    }

    // MARK: Questions

    /// What a browser makes a new passkey by (`PublicKeyCredentialCreationOptionsJSON`).
    /// - Parameters:
    ///   - known: are not made again.
    ///   - nonce: 12 fresh random bytes.
    package func wishToAdd(
        for holder: PasskeyHolder,
        at site: PasskeySite,
        besides known: [Known],
        now: WallTime,
        nonce: [UInt8]
    ) -> JSONValue {
        let question = PasskeyQuestion(purpose: .add, holder: holder)
        // Says nothing of the person, and is the same again: a device has one passkey for each.
        let handle = Cipher.hmacSHA256(key: handles, Array(holder.userID.utf8))
        return [
            "rp": ["id": .string(site.host), "name": .string(site.host)],
            "user": [
                "id": .string(Base64.encode(handle, urlSafe: true)),
                "name": .string(holder.userID.raw), "displayName": .string(holder.userID.raw),
            ],
            "challenge": .string(question.sealed(by: questions, now: now, nonce: nonce)),
            "pubKeyCredParams": .array(
                PasskeyKey.Kind.allCases.map {
                    ["type": "public-key", "alg": .integer($0.rawValue)]
                }
            ),
            "timeout": .integer(Int64(PasskeyQuestion.lifetime)),
            "excludeCredentials": Self.list(known),
            // The account's name was given with the password, and security keys remember few.
            "authenticatorSelection": [
                "residentKey": "discouraged", "requireResidentKey": false,
                "userVerification": "preferred",
            ],
            "attestation": "none",
        ]
    }

    /// What a browser asks one of an account's passkeys by (`PublicKeyCredentialRequestOptionsJSON`).
    package func wishToProve(
        for holder: PasskeyHolder,
        at site: PasskeySite,
        by known: [Known],
        now: WallTime,
        nonce: [UInt8]
    ) -> JSONValue {
        let question = PasskeyQuestion(purpose: .prove, holder: holder)
        return [
            "rpId": .string(site.host),
            "challenge": .string(question.sealed(by: questions, now: now, nonce: nonce)),
            "timeout": .integer(Int64(PasskeyQuestion.lifetime)),
            "allowCredentials": Self.list(known), "userVerification": "preferred",
        ]
    }

    private static func list(_ known: [Known]) -> JSONValue {
        .array(
            known.map {
                ["type": "public-key", "id": .string(Base64.encode($0.id, urlSafe: true))]
            }
        )
    }

    // MARK: Answers

    /// The passkey that was made (<https://www.w3.org/TR/webauthn-3/#sctn-registering-a-new-credential>).
    /// - Parameter answer: client data and authenticator data, each in base64, with a dot between them.
    package func added(
        _ answer: String,
        by holder: PasskeyHolder,
        at site: PasskeySite,
        now: WallTime
    ) throws(PasskeyRefusal) -> Known {
        let parts = try Self.parts(of: answer, count: 2)
        let client = try PasskeyClientData(parts[0], for: .add, at: site)
        _ = try end(of: client.question, for: .add, holder, now: now)
        let data = try AuthenticatorData(parts[1], for: site)
        guard let made = data.passkey else { throw .malformed }
        _ = try PasskeyKey(cose: made.key[...])
        return Known(id: made.id, publicKey: made.key, signCount: data.signCount)
    }

    /// Who shows that they have one of the account's passkeys
    /// (<https://www.w3.org/TR/webauthn-3/#sctn-verifying-assertion>).
    /// - Parameter answer: the passkey's ID, client data, authenticator data and signature, each in base64, with dots
    ///   between them.
    package func proved(
        _ answer: String,
        by holder: PasskeyHolder,
        at site: PasskeySite,
        known: [Known],
        now: WallTime
    ) throws(PasskeyRefusal) -> Proof {
        let parts = try Self.parts(of: answer, count: 4)
        guard let passkey = known.first(where: { $0.id == parts[0] }) else { throw .unknownPasskey }
        let client = try PasskeyClientData(parts[1], for: .prove, at: site)
        let end = try end(of: client.question, for: .prove, holder, now: now)
        let data = try AuthenticatorData(parts[2], for: site)
        guard data.passkey == nil, parts[3].count <= Self.signatureBytesMax else {
            throw .malformed
        }
        let key = try PasskeyKey(cose: passkey.publicKey[...])
        guard key.signed(parts[2], clientDataHash: client.hash, for: site, as: parts[3]) else {
            throw .wrongSignature
        }
        // Those that do not count say 0 always.
        guard data.signCount > passkey.signCount || data.signCount == 0 && passkey.signCount == 0
        else { throw .copied }
        return Proof(
            id: passkey.id,
            signCount: data.signCount,
            question: Array(
                Cipher.sha256(Array(client.question.utf8)).prefix(Self.questionNameCount)
            ),
            questionEndsAt: end
        )
    }

    private func end(
        of question: String,
        for purpose: PasskeyQuestion.Purpose,
        _ holder: PasskeyHolder,
        now: WallTime
    ) throws(PasskeyRefusal) -> WallTime {
        let asked = PasskeyQuestion(purpose: purpose, holder: holder)
        guard let end = asked.end(of: question, by: questions, now: now) else { throw .stale }
        return end
    }

    private static func parts(of answer: String, count: Int) throws(PasskeyRefusal) -> [[UInt8]] {
        let limit = PasskeyClientData.bytesMax + AuthenticatorData.bytesMax + 2_048
        guard answer.utf8.count <= Base64.encodedCount(limit) else { throw .malformed }
        let parts = answer.utf8.split(
            separator: UInt8(ascii: "."),
            omittingEmptySubsequences: false
        )
        .compactMap { Base64.decode($0, urlSafe: true) }
        guard parts.count == count, parts.allSatisfy({ !$0.isEmpty }) else { throw .malformed }
        return parts
    }
}
