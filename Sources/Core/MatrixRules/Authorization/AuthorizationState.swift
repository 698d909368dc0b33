package import MatrixModel
import Primitives

/// The room state before an event, as the authorization rules query it. All values are already
/// decoded, so an ordinary message costs only a few lookups.
package protocol AuthorizationState {
    /// The room's creators and power levels, or nil before the create event.
    var power: RoomPower? { get }
    /// The join rules, or `JoinRules.absent` if the room has none.
    var joinRules: JoinRules { get }
    /// Returns the user's membership, which is `leave` if the user has no member event.
    func membership(of user: UserID) -> Membership
    /// Returns the `m.room.third_party_invite` whose state key is `token`.
    func thirdPartyInvite(token: String) -> ThirdPartyInvite?
}

extension AuthorizationState {
    package func thirdPartyInvite(token: String) -> ThirdPartyInvite? { nil }
}

/// A pending invitation to a third-party address, decoded from `m.room.third_party_invite`.
package struct ThirdPartyInvite: Equatable, Sendable {
    /// The user who issued the invitation.
    package let sender: UserID
    /// The keys from `public_key` and `public_keys`.
    package let publicKeys: [String]

    package init(sender: UserID, publicKeys: [String]) {
        self.sender = sender
        self.publicKeys = publicKeys
    }

    package init(sender: UserID, content: JSONView) {
        var keys: [String] = []
        if let key = content["public_key"]?.string { keys.append(key) }
        if let entries = content["public_keys"]?.elements {
            keys.append(contentsOf: entries.compactMap { $0["public_key"]?.string })
        }
        // Further keys would never be tried, and a longer string cannot be a valid key.
        let tried = keys.prefix(Self.triesMax).filter { $0.utf8.count <= Self.keyBytesMax }
        self.init(sender: sender, publicKeys: Array(tried))
    }

    /// Returns whether any signature in `signed` matches any of the keys. Clients control both
    /// lists, so at most `triesMax` of each are tried.
    package func isSigned(_ signed: JSONView) -> Bool {
        guard let signatures = signed["signatures"] else { return false }
        let keys = publicKeys.prefix(Self.triesMax).compactMap { text in
            (Base64.decode(text) ?? Base64.decode(text, urlSafe: true)).flatMap { VerifyKey($0) }
        }
        var left = Self.triesMax
        for server in signatures.members {
            for signature in server.value.members {
                guard left > 0 else { return false }
                left -= 1
                if keys.contains(where: { key in
                    JSONSigning.isSigned(signed, by: server.key, keyID: signature.key, key: key)
                }) {
                    return true
                }
            }
        }
        return false
    }

    private static let triesMax = 8
    private static let keyBytesMax = 64
}
