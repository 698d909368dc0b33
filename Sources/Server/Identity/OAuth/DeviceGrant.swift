package import Encryption
package import MatrixModel
package import Primitives

/// The codes and tokens of `warbler login` (RFC 8628). Each proves itself at every node, so that nothing is kept for
/// whoever asks for a code. Drawn in `Specs/Reference/Formats/AccessToken.md`.
package struct DeviceGrant: Sendable {
    /// Milliseconds.
    package static let codeLifetime: UInt64 = 10 * minute
    package static let loginLifetime: UInt64 = 8 * 60 * minute
    private static let minute: UInt64 = 60_000
    private static let tokenPrefix = "wbd_"

    private let key: SecretKey
    private let deviceCodes: SealedNotes
    private let tokens: SealedNotes

    /// - Parameter incarnation: nothing from before a restore opens, for it may have been used up or logged out since.
    package init(key: SecretKey, incarnation: UInt64) {
        self.key = key.expanded(for: .cliLogin, number: incarnation)
        deviceCodes = SealedNotes(key: self.key, for: .cliDeviceCode)
        tokens = SealedNotes(key: self.key, for: .cliToken)
    }

    private func letters(_ count: Int, _ label: KeyDerivationLabel, of text: String) -> String {
        String(Base32.encode(Cipher.hmacSHA256(key: key, label.bytes + text.utf8)).prefix(count))
    }

    /// A code however it was typed. No code has a digit that looks like a letter.
    package static func plain(_ typed: String) -> String {
        guard typed.utf8.count <= 128 else { return "" }
        let meant: [Character: Character] = ["0": "O", "1": "I", "8": "B"]
        return String(
            typed.uppercased().filter { $0.isLetter || $0.isNumber }.map {
                meant[$0] ?? $0
            }
        )
    }

    // MARK: Codes

    /// One that the terminal shows, and one that it keeps to itself.
    package func codes(
        for network: String,
        now: WallTime,
        random: (Int) -> [UInt8]
    ) -> (userCode: String, deviceCode: String) {
        var user = Base32.encode(random(5))
        user += letters(4, .cliUserCodeNetwork, of: "\(user) \(network)")
        user += letters(4, .cliUserCodeTime, of: "\(user) \(now.milliseconds / Self.minute)")
        let end = now.adding(milliseconds: Self.codeLifetime)
        return (
            user, deviceCodes.seal(Array(user.utf8), until: end, nonce: random(Cipher.nonceCount))
        )
    }

    /// Whether these servers gave it out lately. The clock of the one that did may be a moment ahead.
    package func isAlive(_ userCode: String, now: WallTime) -> Bool {
        let start = userCode.prefix(12)
        let earliest = now.subtracting(milliseconds: Self.codeLifetime).milliseconds / Self.minute
        return (earliest...now.milliseconds / Self.minute + 1).contains {
            userCode == start + letters(4, .cliUserCodeTime, of: "\(start) \($0)")
        }
    }

    package func wasAskedFor(_ userCode: String, from network: String) -> Bool {
        userCode.dropFirst(8).hasPrefix(
            letters(4, .cliUserCodeNetwork, of: "\(userCode.prefix(8)) \(network)")
        )
    }

    /// Nil for one that is over.
    package func userCode(of deviceCode: String, now: WallTime) -> String? {
        deviceCodes.open(deviceCode.utf8, now: now).map {
            String(decoding: $0.content, as: UTF8.self)
        }
    }

    /// What the page shows to who approved, and the terminal has to bring: 40 bits. Whoever sent somebody a user code
    /// does not see it.
    package func answer(to userCode: String, by userID: UserID) -> String {
        letters(8, .cliConfirmationCode, of: "\(userCode) \(userID)")
    }

    // MARK: Tokens

    /// What a login rests on: it is void once any of it is otherwise.
    package struct Holder: Sendable, Hashable {
        package let userID: UserID
        package let passwordVersion: UInt64
        /// Of their role.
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

    /// Nil for any other token, and for one that is over. The account says whether it was logged out.
    package func holder(of token: String, now: WallTime) -> Holder? {
        guard token.hasPrefix(Self.tokenPrefix),
            let note = tokens.open(token.utf8.dropFirst(Self.tokenPrefix.utf8.count), now: now)
        else { return nil }
        var reader = ByteReader(note.content)
        return try? Holder(
            userID: reader.string(),
            passwordVersion: reader.varint(),
            tenure: reader.varint()
        )
    }
}
