package import MatrixModel
package import Primitives
package import Projections

extension CrossSigningKeys {
    /// Returns these keys with the non-empty keys of an upload substituted. A new master key
    /// discards the keys that the old master key signed.
    package func replaced(by keys: CrossSigningKeys) -> CrossSigningKeys {
        let before = Self.isDifferent(keys.master, than: master) ? CrossSigningKeys() : self
        return CrossSigningKeys(
            master: keys.master.isEmpty ? before.master : keys.master,
            selfSigning: keys.selfSigning.isEmpty ? before.selfSigning : keys.selfSigning,
            userSigning: keys.userSigning.isEmpty ? before.userSigning : keys.userSigning
        )
    }

    /// Returns whether an upload replaces an existing key with a different one. Changes to
    /// signatures do not count.
    package func wouldBeReplaced(by keys: CrossSigningKeys) -> Bool {
        zip(all, keys.all).contains { !$0.isEmpty && Self.isDifferent($1, than: $0) }
    }

    /// Returns whether the user must authenticate again to upload `keys`. This applies to any new
    /// key once the user has a master key, because the master key identifies the user.
    package func requiresAuthentication(from keys: CrossSigningKeys) -> Bool {
        !master.isEmpty && zip(all, keys.all).contains { Self.isDifferent($1, than: $0) }
    }

    private var all: [[UInt8]] { [master, selfSigning, userSigning] }

    private static func isDifferent(_ key: [UInt8], than before: [UInt8]) -> Bool {
        !key.isEmpty && publicKeys(of: key) != publicKeys(of: before)
    }

    /// Returns the ID of a cross-signing key object, which is its single Ed25519 public key in
    /// base64.
    package static func id(of published: [UInt8]) -> ByteString? {
        let keys = try? JSONDocument(parsing: published).root["keys"]
        return keys?.members.first { $0.key.hasPrefix("ed25519:") }?.value.string.map {
            ByteString($0)
        }
    }

    /// The IDs of the keys that are present.
    package var ids: [ByteString] { all.compactMap(Self.id) }
}

/// Returns the `keys` member of a signed key object in canonical JSON, which identifies the object.
func publicKeys(of published: [UInt8]) -> [UInt8]? {
    try? JSONDocument(parsing: published, limits: .stored).root["keys"]?.canonical()
}

extension KeySignature {
    /// Returns the key ID used in signatures, given a device ID or the public key of a
    /// cross-signing key.
    package static func name(_ id: ByteString) -> ByteString { "ed25519:\(id)" }
    /// Returns the device ID in a key ID of the form `ed25519:<device>`. The device need not exist.
    package static func device(of keyID: ByteString) -> DeviceID? {
        guard keyID.raw.hasPrefix("ed25519:") else { return nil }
        return DeviceID(trusted: String(keyID.raw.dropFirst("ed25519:".count)))
    }
}

extension StateKeys {
    func crossSigning(_ user: UserID) -> RowKey<CrossSigningKeys> {
        RowKey(key(.crossSigning).last(user))
    }
    /// Signatures are stored under the signer, because only the signer may see their signatures of
    /// other users.
    func signature(_ signer: UserID, _ signature: KeySignature) -> RowKey<BareRow> {
        RowKey(
            key(.keySignature).text(signer).text(signature.target).text(signature.targetID)
                .last(signature.keyID)
        )
    }
    func signatures(_ signer: UserID, of target: UserID) -> RowPrefix<BareRow> {
        RowPrefix(key(.keySignature).text(signer).text(target))
    }
    func signatures(
        _ signer: UserID,
        of target: UserID,
        _ targetID: ByteString
    ) -> RowPrefix<BareRow> {
        RowPrefix(key(.keySignature).text(signer).text(target).text(targetID))
    }
    func signatures(_ signer: UserID) -> RowPrefix<BareRow> {
        RowPrefix(key(.keySignature).text(signer))
    }
}

extension StateReader {
    package func crossSigningKeys(of user: UserID) throws -> CrossSigningKeys? {
        try self[keys.crossSigning(user)]
    }

    func isCrossSigningKey(_ id: DeviceID, of user: UserID) throws -> Bool {
        try crossSigningKeys(of: user)?.ids.contains(ByteString(id)) == true
    }

    package func signatures(by signer: UserID, of target: UserID) throws -> [KeySignature] {
        var found: [KeySignature] = []
        try signatures(by: signer, of: target) {
            found.append($0)
            return true
        }
        return found
    }

    /// Visits a user's signatures of one user's keys or of all keys, until `body` returns false.
    package func signatures(
        by signer: UserID,
        of target: UserID? = nil,
        _ body: (KeySignature) -> Bool
    ) throws {
        let prefix = target.map { keys.signatures(signer, of: $0) } ?? keys.signatures(signer)
        try rows(prefix) { key, row in
            guard let target = target ?? key.text(as: UserID.self),
                let id = key.text(as: ByteString.self), let keyID = key.last(as: ByteString.self)
            else { return true }
            let signature = String(decoding: row.bytes, as: UTF8.self)
            return body(
                KeySignature(target: target, targetID: id, keyID: keyID, signature: signature)
            )
        }
    }
}
