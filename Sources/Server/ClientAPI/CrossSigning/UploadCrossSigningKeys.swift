import Accounts
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import Primitives
import Reading

/// `POST /_matrix/client/v3/keys/device_signing/upload`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3keysdevice_signingupload>
extension Endpoint {
    /// The first keys, and the same again, need no password: clients upload them right after the login.
    /// Element Web asks for it below `unstable` still, as it was when the engine learned it.
    static let uploadCrossSigningKeys = Endpoint(
        .post,
        "/keys/device_signing/upload",
        prefixes: APIPrefixes.releases + ["/_matrix/client/unstable"],
        work: .answer { call, services in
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
            try await call.gateway.replacing {
                let stored =
                    try await call.latest(call.user).crossSigningKeys(of: call.user)
                    ?? CrossSigningKeys()
                try call.checkVouched(keys, beside: stored)
                let isGuarded = stored.isGuarded(from: keys)
                let account =
                    isGuarded
                    ? try await AccountCall(call, services.accounts).confirm(
                        body,
                        approvedAs: .crossSigningReset
                    ) : nil
                if stored.replaced(by: keys) != stored { try await call.payForSpread() }
                let command = Command.Action.setCrossSigningKeys(
                    SetCrossSigningKeys(userID: call.user, keys: keys, mayReplace: isGuarded)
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
    /// Canonical JSON; empty where there is none.
    fileprivate func crossSigningKey(
        _ body: JSONView,
        _ name: StaticString,
        for usage: String
    ) throws(MatrixError) -> [UInt8] {
        guard let key = try body.object(name) else { return [] }
        guard try UserID(key.needText("user_id")) == user,
            try key.texts("usage")?.contains(usage) == true,
            try key.needObject("keys").count == 1, key.rawBytes.count <= vouchingBytesMax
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
            try key.needObject("keys")[KeySignature.name(id).raw] != nil
        else {
            throw .invalidParam(
                "\(name) must contain one Ed25519 key whose ID is ed25519:<public key>"
            )
        }
        return bytes
    }

    /// The other keys must be signed by the master key, or nobody could trust them.
    fileprivate func checkVouched(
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

/// Everybody who encrypts for the user reads them. A few hundred bytes are usual.
private let vouchingBytesMax = 16 << 10

/// An object of keys, as it lies in the rows.
enum SignedKey {
    /// - Parameter key: The public key that made the signature; both are in base64.
    static func isSignature(_ text: String, by key: String, of published: [UInt8]) -> Bool {
        guard let bytes = Base64.decode(key), let verifier = VerifyKey(bytes),
            let signature = Base64.decode(text),
            let object = try? JSONDocument(parsing: published, limits: .stored).root,
            let message = try? JSONSigning.signedBytes(of: object)
        else { return false }
        return verifier.isValid(signature, of: message)
    }
}
