import Accounts
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// `POST /_matrix/client/v3/keys/device_signing/upload`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3keysdevice_signingupload>
extension Endpoint {
    /// The first upload, and a repeat of it, need no password, because clients upload the keys
    /// right after login. Element Web still uses the `unstable` prefix.
    static let uploadCrossSigningKeys = Endpoint(
        .post,
        "/keys/device_signing/upload",
        prefixes: APIPrefixes.releases + ["/_matrix/client/unstable"],
        by: .userOrBridgedUser,
        counts: .request,
        options: .whileSuspended,
        work: .json { call, services in
            let body = try call.body()
            let keys = CrossSigningKeys(
                master: try call.crossSigningKey(body, "master_key", for: "master"),
                selfSigning: try call.crossSigningKey(
                    body,
                    "self_signing_key",
                    for: "self_signing"
                ),
                userSigning: try call.crossSigningKey(body, "user_signing_key", for: "user_signing")
            )
            guard keys != CrossSigningKeys() else { throw MatrixError.missingParam("master_key") }
            try await call.gateway.retryingOnConflict {
                let stored =
                    try await call.latest(call.user).crossSigningKeys(of: call.user)
                    ?? CrossSigningKeys()
                try call.checkSignedByMaster(keys, beside: stored)
                let needsAuthentication = stored.requiresAuthentication(from: keys)
                let account =
                    needsAuthentication
                    ? try await AccountCall(call, services.accounts).confirmUnlessBridged(
                        body,
                        approvedAs: .crossSigningReset
                    ) : nil
                if stored.replaced(by: keys) != stored { try await call.chargeKeyChange() }
                let command = Command.Action.setCrossSigningKeys(
                    SetCrossSigningKeys(
                        userID: call.user,
                        keys: keys,
                        mayReplace: needsAuthentication
                    )
                )
                if let account {
                    try await call.perform(command, confirmedBy: account)
                } else {
                    try await call.perform(command, in: call.session.partition)
                }
            }
            return .empty
        }
    )
}

extension Call {
    /// Validates a cross-signing key and returns it as canonical JSON, or no bytes if it is absent.
    fileprivate func crossSigningKey(
        _ body: JSONView,
        _ name: StaticString,
        for usage: String
    ) throws(MatrixError) -> [UInt8] {
        guard let key = try body.object(name) else { return [] }
        guard try UserID(key.requiredText("user_id")) == user,
            try key.texts("usage")?.contains(usage) == true,
            try key.requiredObject("keys").count == 1, key.rawBytes.count <= crossSigningKeyBytesMax
        else {
            throw .invalidParam(
                "\(name) must contain exactly one key that belongs to this user and has the usage \(usage)"
            )
        }
        let bytes: [UInt8]
        do throws(JSONError) { bytes = try key.canonical(omitting: ["unsigned"]) } catch {
            throw MatrixError(error)
        }
        guard let id = CrossSigningKeys.id(of: bytes), Base64.decode(id.raw)?.count == 32,
            try key.requiredObject("keys")[KeySignature.name(id).raw] != nil
        else {
            throw .invalidParam(
                "\(name) must contain one Ed25519 key whose ID is ed25519:<public key>"
            )
        }
        return bytes
    }

    /// Throws unless the master key has signed the other keys, which clients could otherwise not
    /// trust.
    fileprivate func checkSignedByMaster(
        _ keys: CrossSigningKeys,
        beside stored: CrossSigningKeys
    ) throws(MatrixError) {
        let master = stored.replaced(by: keys).master
        for key in [keys.selfSigning, keys.userSigning] where !key.isEmpty {
            guard let id = CrossSigningKeys.id(of: master),
                let object = try? JSONDocument(parsing: key).root,
                let signature = object["signatures"]?[user.raw]?[KeySignature.name(id).raw]?.string,
                SignedKey.isSignature(signature, by: id.raw, of: key)
            else {
                throw MatrixError(
                    .invalidSignature,
                    "A cross-signing key must be signed by the master key",
                    status: 400
                )
            }
        }
    }
}

/// The size limit of a cross-signing key, which every client that encrypts for the user downloads.
/// Keys are usually a few hundred bytes.
private let crossSigningKeyBytesMax = 16 << 10

/// Signature verification for stored key objects.
enum SignedKey {
    /// Returns whether `text` is a valid Base64 signature of the key object `published`.
    ///
    /// - Parameter key: The Base64 public key of the signer.
    static func isSignature(_ text: String, by key: String, of published: [UInt8]) -> Bool {
        guard let bytes = Base64.decode(key), let verifier = VerifyKey(bytes),
            let signature = Base64.decode(text),
            let object = try? JSONDocument(parsing: published, limits: .stored).root,
            let message = try? JSONSigning.signedBytes(of: object)
        else { return false }
        return verifier.isValid(signature, of: message)
    }
}
