import Credentials
import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import Primitives
import Queries

/// `POST /_matrix/client/v3/keys/signatures/upload`
/// <https://spec.matrix.org/v1.19/client-server-api/#post_matrixclientv3keyssignaturesupload>
extension Endpoint {
    static let uploadSignatures = Endpoint(
        .post,
        "/keys/signatures/upload",
        by: .userOrService,
        counts: .request,
        options: .whileSuspended
    ) { call in
        let body = try call.body()
        // Check the count first, because invalid entries also cost time.
        guard body.members.reduce(0, { $0 + max(1, $1.value.count) }) <= AddSignatures.countMax
        else {
            throw MatrixError.tooLarge(
                "A request may contain at most \(AddSignatures.countMax) signed keys"
            )
        }
        var users: [(id: UserID, keys: JSONView)] = []
        var signatureCount = 0
        for user in body.members {
            users.append((try UserID.parse(user.key, in: "The request body"), user.value))
            guard user.value.isObject else {
                throw MatrixError.badJSON("The request body must map each user ID to an object")
            }
            for object in user.value.members {
                try MatrixError.checkKey(object.key, "A key ID")
                signatureCount += object.value["signatures"]?[call.user.raw]?.count ?? 0
            }
        }
        guard signatureCount <= signatureLimit else {
            throw MatrixError.tooLarge("A request may contain at most \(signatureLimit) signatures")
        }
        let keys = try await call.keyView(of: users.map(\.id) + [call.user])
        guard keys.unavailable.isEmpty else { throw MatrixError.keysUnavailable }
        let signer = try Signer(call.user, keys.view)
        let isVisible = try await call.keyUserFilter()
        var good: [KeySignature] = []
        var failures: [JSONValue.Member] = []
        for user in users where isVisible(user.id) {
            var failed: [JSONValue.Member] = []
            for object in user.keys.members {
                do throws(MatrixError) {
                    good += try signer.check(object.value, of: user.id, ByteString(object.key))
                } catch {
                    let failure: JSONValue = [
                        "errcode": .string(error.code.rawValue), "error": .string(error.message),
                    ]
                    failed.append(.init(object.key, failure))
                }
            }
            if !failed.isEmpty { failures.append(.init(user.id.raw, .object(failed))) }
        }
        guard good.count <= AddSignatures.countMax else {
            throw MatrixError.tooLarge(
                "A request may contain at most \(AddSignatures.countMax) signatures"
            )
        }
        if good.contains(where: { $0.target == call.user }) { try await call.chargeKeyChange() }
        if !good.isEmpty {
            try await call.perform(
                .addSignatures(AddSignatures(userID: call.user, signatures: good)),
                in: call.session.partition
            )
        }
        return Reply(["failures": .object(failures)])
    }
}

/// The maximum number of the caller's signatures in one request, valid or not. Clients include the
/// signatures that a key already has, and checking each one parses a stored key.
private let signatureLimit = 4 * AddSignatures.countMax

/// A user who uploads signatures, with that user's cross-signing keys.
private struct Signer {
    let user: UserID
    let view: ReadView
    let keys: CrossSigningKeys

    init(_ user: UserID, _ view: ReadView) throws(MatrixError) {
        self.user = user
        self.view = view
        keys = try view.crossSigningKeys(of: user) ?? CrossSigningKeys()
    }

    /// Returns the valid signatures of an object, checked against its stored content. Invalid ones
    /// are skipped, because clients also send existing signatures from devices that may have been
    /// deleted.
    func check(
        _ object: JSONView,
        of target: UserID,
        _ id: ByteString
    ) throws(MatrixError) -> [KeySignature] {
        guard let stored = try stored(target, id) else {
            throw .notFound("The signed device or cross-signing key was not found")
        }
        var found: [KeySignature] = []
        for signature in object["signatures"]?[user.raw]?.members ?? JSONView.emptyObject.members {
            guard let text = signature.value.string, text.utf8.count <= 128,
                let key = try publicKey(ByteString(signature.key), of: stored.signers),
                SignedKey.isSignature(text, by: key, of: stored.published)
            else { continue }
            found.append(
                KeySignature(
                    target: target,
                    targetID: id,
                    keyID: ByteString(signature.key),
                    signature: text
                )
            )
        }
        guard !found.isEmpty else {
            throw MatrixError(
                .invalidSignature,
                "The key has no valid signature from a key that is allowed to sign it",
                status: 400
            )
        }
        return found
    }

    private enum Signers {
        case key([UInt8])
        /// Any device of the signing user.
        case devices
    }

    /// Returns a stored key object and the keys that may sign it.
    ///
    /// The self-signing key signs devices, the user-signing key signs other users, and devices sign
    /// the user's own master key. Devices cannot sign each other, because one compromised device
    /// could then create trusted devices.
    private func stored(
        _ target: UserID,
        _ id: ByteString
    ) throws(MatrixError) -> (published: [UInt8], signers: Signers)? {
        if target == user, let device = try view.deviceKeys(of: user, DeviceID(trusted: id.raw)),
            !device.isEmpty
        {
            return (device, .key(keys.selfSigning))
        }
        guard let master = try view.crossSigningKeys(of: target)?.master,
            CrossSigningKeys.id(of: master) == id
        else { return nil }
        return (master, target == user ? .devices : .key(keys.userSigning))
    }

    /// Returns the Base64 public key with this ID, or nil if that key may not sign the object.
    private func publicKey(
        _ keyID: ByteString,
        of signers: Signers
    ) throws(MatrixError) -> String? {
        switch signers {
        case .key(let signingKey):
            return CrossSigningKeys.id(of: signingKey).flatMap {
                keyID == KeySignature.name($0) ? $0.raw : nil
            }
        case .devices:
            guard let device = KeySignature.device(of: keyID),
                let published = try view.deviceKeys(of: user, device)
            else { return nil }
            return (try? JSONDocument(parsing: published).root)?["keys"]?[keyID.raw]?.string
        }
    }
}
