import Encryption
package import MatrixModel
package import Primitives

/// An issuer and verifier of the codes and tokens for `warbler login`, the device authorisation
/// grant (RFC 8628).
///
/// Every node can verify them without stored state, so requesting a code uses no storage. See
/// `Specs/Formats/AccessToken.md`.
package struct DeviceGrant: Sendable {
    /// The lifetime of a user code or device code, in milliseconds.
    package static let codeLifetime: UInt64 = 10 * minute
    package static let loginLifetime: UInt64 = 8 * 60 * minute
    private static let minute: UInt64 = 60_000
    private static let tokenPrefix = "wbd_"

    private let key: RotatingKey
    private let deviceCodes: EncryptedTokenCodec
    private let tokens: EncryptedTokenCodec

    /// Derives the keys of the grant.
    ///
    /// - Parameter timelineNumber: The cluster's timeline. Codes and tokens from before a restore are
    ///   rejected, because they may have been used or revoked since.
    package init(key: RotatingKey, timelineNumber: UInt64) {
        self.key = key.expanded(for: .cliLogin, number: timelineNumber)
        deviceCodes = EncryptedTokenCodec(key: self.key, for: .cliDeviceCode)
        tokens = EncryptedTokenCodec(key: self.key, for: .cliToken)
    }

    private func macCharacters(_ count: Int, _ label: KeyDerivationLabel, of text: String) -> String
    {
        let mac = Cipher.hmacSHA256(key: key.oldest.key, label.bytes + text.utf8)
        return String(Base32.encode(mac).prefix(count))
    }

    /// Normalises a code that a user entered. Codes never contain digits that resemble letters, so
    /// those digits are replaced with the letters.
    package static func normalized(_ typed: String) -> String {
        guard typed.utf8.count <= 128 else { return "" }
        let substitutions: [Character: Character] = ["0": "O", "1": "I", "8": "B"]
        return String(
            typed.uppercased().filter { $0.isLetter || $0.isNumber }.map {
                substitutions[$0] ?? $0
            }
        )
    }

    // MARK: Codes

    /// Generates a user code, which the terminal displays, and a device code, which the terminal
    /// keeps secret.
    package func codes(
        for network: String,
        now: WallTime,
        random: (Int) -> [UInt8]
    ) -> (userCode: String, deviceCode: String) {
        var user = Base32.encode(random(5))
        user += macCharacters(4, .cliUserCodeNetwork, of: "\(user) \(network)")
        user += macCharacters(4, .cliUserCodeTime, of: "\(user) \(now.milliseconds / Self.minute)")
        let end = now.adding(milliseconds: Self.codeLifetime)
        return (
            user, deviceCodes.seal(Array(user.utf8), until: end, nonce: random(Cipher.nonceCount))
        )
    }

    /// Returns whether this server issued the user code within `codeLifetime`. The clock of the
    /// issuing node may be slightly ahead.
    package func isValid(_ userCode: String, now: WallTime) -> Bool {
        let start = userCode.prefix(12)
        let earliest = now.subtracting(milliseconds: Self.codeLifetime).milliseconds / Self.minute
        return (earliest...now.milliseconds / Self.minute + 1).contains {
            userCode == start + macCharacters(4, .cliUserCodeTime, of: "\(start) \($0)")
        }
    }

    package func wasRequested(_ userCode: String, from network: String) -> Bool {
        userCode.dropFirst(8).hasPrefix(
            macCharacters(4, .cliUserCodeNetwork, of: "\(userCode.prefix(8)) \(network)")
        )
    }

    /// Returns the user code that belongs to a device code, or nil if the device code is invalid or
    /// has expired.
    package func userCode(of deviceCode: String, now: WallTime) -> String? {
        deviceCodes.open(deviceCode.utf8, now: now).map {
            String(decoding: $0.content, as: UTF8.self)
        }
    }

    // MARK: Tokens

    /// The account state to which a token is bound. The token becomes invalid when any of these
    /// values changes.
    package struct Holder: Sendable, Hashable {
        package let userID: UserID
        package let passwordVersion: UInt64
        /// The tenure of the user's current role.
        package let tenure: UInt64

        package init(userID: UserID, passwordVersion: UInt64, tenure: UInt64) {
            self.userID = userID
            self.passwordVersion = passwordVersion
            self.tenure = tenure
        }
    }

    package func token(for holder: Holder, until end: WallTime, nonce: [UInt8]) -> String {
        var writer = ByteWriter()
        writer.string(holder.userID)
        writer.varint(holder.passwordVersion)
        writer.varint(holder.tenure)
        return Self.tokenPrefix + tokens.seal(writer.bytes, until: end, nonce: nonce)
    }

    /// Decrypts a token. Returns nil if it is not a valid CLI token or has expired. The caller must
    /// check the account to find out whether the token was revoked.
    package func holder(of token: String, now: WallTime) -> Holder? {
        guard token.hasPrefix(Self.tokenPrefix),
            let payload = tokens.open(token.utf8.dropFirst(Self.tokenPrefix.utf8.count), now: now)
        else { return nil }
        var reader = ByteReader(payload.content)
        return try? Holder(
            userID: reader.string(),
            passwordVersion: reader.varint(),
            tenure: reader.varint()
        )
    }
}
