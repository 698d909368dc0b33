import ArchiveFormat
import Credentials
import Encryption
import GatewayCore
import Homeserver
import MatrixModel
import Primitives

/// Loads devices, their sessions and the data of end-to-end encryption.
extension ArchiveLoader {
    private static let tokensPerCommand = 1_000
    private static let publicKeyBytesMax = 32 << 10

    /// Returns the imported device that the field `device_id` names.
    func device(in fields: JSONView, of account: ImportedAccount) throws -> DeviceID {
        let id: DeviceID = try fields.id("device_id")
        guard account.devices[id] != nil else {
            throw MatrixError.invalidParam("the device is unknown")
        }
        return id
    }

    func loadDevice(_ fields: JSONView, of account: ImportedAccount) throws {
        let (user, id): (UserID, DeviceID) = (account.userID, try fields.id("device_id"))
        guard account.devices[id] == nil, !account.isDeactivated, !user.isServerNoticesUser else {
            throw MatrixError.invalidParam("the device occurs twice, or the account cannot sign in")
        }
        let name = Array(
            String((try fields.text("display_name") ?? "").unicodeScalars.prefix(255)).utf8
        )
        if fields.field("dehydrated") != nil {
            let set = DehydratedDeviceSet(
                userID: user,
                deviceID: id,
                createdAt: startedAt,
                sealedName: name,
                sealedData: try fields.json("dehydrated")
            )
            try add(.dehydratedDeviceSet(set), to: account)
        } else {
            let added = DeviceAdded(
                userID: user,
                deviceID: id,
                tokenMAC: try loadSession(fields, of: user),
                createdAt: startedAt,
                sealedName: name,
                networks: []
            )
            try add(.deviceAdded(added), to: account)
        }
        account.devices[id] = ImportedAccount.Device()
        guard let keys = try? publicKey("keys", in: fields) else {
            let reason = "The identity keys of a device are invalid. The device stays signed in."
            return report.add(.omitted, reason, subject: "\(user) \(id)")
        }
        guard !keys.isEmpty else { return }
        var upload = DeviceKeysUploaded(user, id)
        upload.published = keys
        try add(.deviceKeysUploaded(upload), to: account)
    }

    /// Translates all tokens of a device to one refreshable session, and returns the session's MAC.
    private func loadSession(_ fields: JSONView, of user: UserID) throws -> [UInt8] {
        let (node, issuer) = (gateway.node, gateway.refreshTokens)
        let secret = node.installationMark.applied(to: node.random(AccessToken.secretCount))
        let lists: [(AccessToken.Kind, StaticString)] = [
            (.expiring, "access_tokens"), (.refresh, "refresh_tokens"),
        ]
        for (kind, name) in lists {
            for entry in try fields.list(name) ?? [] {
                guard let digest = hexadecimalBytes(try entry.requiredText("sha256")),
                    digest.count == Digest.count
                else { throw MatrixError.badJSON("sha256 must have 64 hexadecimal digits") }
                let expiry = try entry.expiry() ?? .distantFuture
                let token = issuer.mint(
                    kind,
                    node.partition(of: user),
                    secret: secret,
                    generation: 0,
                    expiresAt: expiry
                )
                let nonce = node.random(Cipher.nonceCount)
                tokens.append(
                    ImportedTokens.translation(
                        of: Digest(digest),
                        to: token,
                        until: expiry,
                        nonce: nonce
                    )
                )
                if tokens.count == Self.tokensPerCommand { try flushTokens() }
            }
        }
        return issuer.mac(of: secret)
    }

    func loadOneTimeKey(_ fields: JSONView, of account: ImportedAccount) throws {
        let (user, id) = (account.userID, try device(in: fields, of: account))
        guard let content = try? fields["key"]?.canonical(), content.count <= 4 << 10 else {
            throw MatrixError.invalidParam("key must be canonical JSON of at most 4 KiB")
        }
        let key = NamedKey(name: try fields.key("key_id"), content: content)
        let isFallback = try fields.flag("fallback") == true
        var device = account.devices[id] ?? ImportedAccount.Device()
        device.algorithms.insert(key.algorithm)
        device.oneTimeKeys += isFallback ? 0 : 1
        guard device.algorithms.count <= UploadKeys.algorithmsMax,
            device.oneTimeKeys <= UploadKeys.oneTimeMax
        else { throw MatrixError.tooLarge("the device has too many keys") }
        account.devices[id] = device
        // A log entry can have only one list of one-time keys for each device.
        var upload = DeviceKeysUploaded(user, id)
        if case .deviceKeysUploaded(let last)? = items?.command.drafts.last,
            (last.userID, last.deviceID) == (user, id)
        {
            upload = last
            items?.command.drafts.removeLast()
        } else {
            try flushItems()
        }
        if isFallback { upload.fallbacks.append(key) } else { upload.oneTime.append(key) }
        try add(.deviceKeysUploaded(upload), to: account)
        guard isFallback, try fields.flag("used") == true else { return }
        let claim = KeysClaimed.Claim(deviceID: id, algorithm: key.algorithm, position: .zero)
        try add(.keysClaimed(KeysClaimed(userID: user, claims: [claim])), to: account)
    }

    func loadCrossSigningKeys(_ fields: JSONView, of account: ImportedAccount) throws {
        let keys = try CrossSigningKeys(
            master: publicKey("master_key", in: fields),
            selfSigning: publicKey("self_signing_key", in: fields),
            userSigning: publicKey("user_signing_key", in: fields)
        )
        try add(
            .crossSigningSet(
                CrossSigningSet(userID: account.userID, keys: keys, replacesKeys: false)
            ),
            to: account
        )
    }

    func loadSignature(_ fields: JSONView, of account: ImportedAccount) throws {
        let signature = try KeySignature(
            target: fields.id("target_user_id"),
            targetID: fields.key("target_id"),
            keyID: fields.key("key_id"),
            signature: fields.key("signature").raw
        )
        try add(
            .signaturesAdded(SignaturesAdded(userID: account.userID, signatures: [signature])),
            to: account
        )
    }

    func loadKeyBackup(_ fields: JSONView, of account: ImportedAccount) throws {
        guard let version = UInt64(try fields.requiredText("version")),
            (1..<1 << 53).contains(version),
            account.keyBackupVersion == nil
        else {
            throw MatrixError.badJSON("A user can have one key backup, with a positive version")
        }
        let backup = try KeyBackupSet(
            userID: account.userID,
            version: version,
            algorithm: fields.key("algorithm"),
            authData: fields.json("auth_data")
        )
        try add(.keyBackupSet(backup), to: account)
        account.keyBackupVersion = version
    }

    func loadRoomKey(_ fields: JSONView, of account: ImportedAccount) throws {
        guard let version = account.keyBackupVersion else {
            throw MatrixError.invalidParam("the user has no key backup")
        }
        let key = try fields.requiredObject("key")
        let row = try BackedUpKeyRow(
            firstMessageIndex: key.number("first_message_index"),
            forwardedCount: key.number("forwarded_count"),
            isVerified: key.flag("is_verified") == true,
            data: key.json("session_data")
        )
        let id = try BackedUpKeyID(
            roomID: fields.id("room_id"),
            sessionID: fields.key("session_id")
        )
        let fact = KeysBackedUp(
            userID: account.userID,
            version: version,
            keys: [.init(id: id, row: row)]
        )
        try add(.keysBackedUp(fact), to: account)
        account.roomKeys += 1
    }

    func loadToDeviceMessage(_ fields: JSONView, of account: ImportedAccount) throws {
        let id = try device(in: fields, of: account)
        var sent = try ToDeviceSent(
            userID: account.userID,
            sender: fields.id("sender"),
            type: fields.key("type"),
            deliveries: [.init(deviceIDs: [id], sealed: fields.json("content"))],
            dropped: []
        )
        // The messages of one log entry get their positions from a single fact.
        if case .toDeviceSent(let last)? = items?.command.drafts.last,
            (last.userID, last.sender, last.type) == (sent.userID, sent.sender, sent.type)
        {
            sent.deliveries = last.deliveries + sent.deliveries
            items?.command.drafts.removeLast()
        } else {
            try flushItems()
        }
        try add(.toDeviceSent(sent), to: account)
        account.devices[id]?.messages += 1
    }

    /// Returns a signed key as canonical JSON, or no bytes if the field is absent.
    private func publicKey(_ name: StaticString, in fields: JSONView) throws -> [UInt8] {
        guard let key = fields.field(name) else { return [] }
        guard key["keys"]?.isObject == true, let bytes = try? key.canonical(omitting: ["unsigned"]),
            bytes.count <= Self.publicKeyBytesMax
        else { throw MatrixError.invalidParam("\(name) is not a signed key of at most 32 KiB") }
        return bytes
    }
}

extension DeviceKeysUploaded {
    fileprivate init(_ user: UserID, _ device: DeviceID) {
        self.init(
            userID: user,
            deviceID: device,
            published: [],
            oneTime: [],
            fallbacks: [],
            forgotten: []
        )
    }
}
