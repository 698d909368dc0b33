import Keyspace
package import MatrixModel
package import Primitives
package import Projections

/// The keys by which a user vouches for their devices, and for other people. Each is canonical JSON as it was
/// uploaded; empty: there is none.
package struct CrossSigningKeys: Row, Hashable {
    package var master: [UInt8]
    package var selfSigning: [UInt8]
    /// Nobody else is shown it.
    package var userSigning: [UInt8]
    package init(master: [UInt8] = [], selfSigning: [UInt8] = [], userSigning: [UInt8] = []) {
        self.master = master
        self.selfSigning = selfSigning
        self.userSigning = userSigning
    }
    package func encode(into writer: inout ByteWriter) {
        writer.blob(master)
        writer.blob(selfSigning)
        writer.blob(userSigning)
    }
    package init(from reader: inout ByteReader) throws(DecodeError) {
        master = Array(try reader.blob())
        selfSigning = Array(try reader.blob())
        userSigning = Array(try reader.blob())
    }

    /// With what is uploaded in the place of what is there. What another master key signed says nothing under
    /// a new one.
    package func replaced(by keys: CrossSigningKeys) -> CrossSigningKeys {
        let before = Self.isOther(keys.master, than: master) ? CrossSigningKeys() : self
        return CrossSigningKeys(
            master: keys.master.isEmpty ? before.master : keys.master,
            selfSigning: keys.selfSigning.isEmpty ? before.selfSigning : keys.selfSigning,
            userSigning: keys.userSigning.isEmpty ? before.userSigning : keys.userSigning
        )
    }

    /// Whether a key that is there gives way to another one. Signatures may come and go.
    package func gives(wayTo keys: CrossSigningKeys) -> Bool {
        zip(all, keys.all).contains { !$0.isEmpty && Self.isOther($1, than: $0) }
    }

    /// Whether a user has to prove who they are before these are taken: who has a master key is known by it.
    package func isGuarded(from keys: CrossSigningKeys) -> Bool {
        !master.isEmpty && zip(all, keys.all).contains { Self.isOther($1, than: $0) }
    }

    private var all: [[UInt8]] { [master, selfSigning, userSigning] }

    private static func isOther(_ key: [UInt8], than before: [UInt8]) -> Bool {
        !key.isEmpty && publicKeys(of: key) != publicKeys(of: before)
    }

    /// The one key of such an object, in base64: the ID that it goes by.
    package static func id(of published: [UInt8]) -> ByteString? {
        let keys = try? JSONDocument(parsing: published).root["keys"]
        return keys?.members.first { $0.key.hasPrefix("ed25519:") }?.value.string.map {
            ByteString($0)
        }
    }

    /// What the keys go by, those that there are.
    package var ids: [ByteString] { all.compactMap(Self.id) }
}

/// What identifies a signed object of keys: its `keys`, in canonical form.
func publicKeys(of published: [UInt8]) -> [UInt8]? {
    try? JSONDocument(parsing: published, limits: .stored).root["keys"]?.canonical()
}

/// A signature that a user made: of a device or a master key of their own, or of somebody else's master key.
package struct KeySignature: Hashable, Sendable {
    package var target: UserID
    /// The device's ID, or the master key in base64.
    package var targetID: ByteString
    package var keyID: ByteString
    /// In base64.
    package var signature: String
    package init(target: UserID, targetID: ByteString, keyID: ByteString, signature: String) {
        self.target = target
        self.targetID = targetID
        self.keyID = keyID
        self.signature = signature
    }

    /// What signatures call a key: of a device by its ID, of cross-signing by itself.
    package static func name(_ id: ByteString) -> ByteString { "ed25519:\(id)" }
    /// The device that such a key would be of.
    package static func device(of keyID: ByteString) -> DeviceID? {
        guard keyID.raw.hasPrefix("ed25519:") else { return nil }
        return DeviceID(trusted: String(keyID.raw.dropFirst("ed25519:".count)))
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(target)
        writer.string(targetID)
        writer.string(keyID)
        writer.string(signature)
    }
    init(from reader: inout ByteReader) throws(DecodeError) {
        target = try reader.string()
        targetID = try reader.string()
        keyID = try reader.string()
        signature = try reader.string()
    }
}

extension StateKeys {
    func crossSigning(_ user: UserID) -> RowKey<CrossSigningKeys> {
        RowKey(key(.crossSigning).last(user))
    }
    /// At whoever signed: what they say of others is shown to them alone.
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
        try rows(keys.signatures(signer, of: target)) { key, row in
            if let id = key.text(as: ByteString.self), let keyID = key.last(as: ByteString.self) {
                found.append(
                    KeySignature(
                        target: target,
                        targetID: id,
                        keyID: keyID,
                        signature: String(decoding: row.bytes, as: UTF8.self)
                    )
                )
            }
            return true
        }
        return found
    }
}
