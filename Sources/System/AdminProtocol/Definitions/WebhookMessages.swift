/// The arguments of `webhook.add`.
package struct WebhookAddRequest: Codable, Sendable {
    /// The name of the webhook, which is also the localpart of its bot account.
    package let name: String
    /// The IDs or aliases of the rooms. An incoming webhook has exactly one room.
    package let rooms: [String]
    /// The receiver of an outgoing webhook. Without it, the webhook is incoming.
    package let url: String?
    /// Whether an incoming webhook may mention everyone in its room.
    package let allowRoomMention: Bool?
    package init(name: String, rooms: [String], url: String? = nil, allowRoomMention: Bool? = nil) {
        (self.name, self.rooms, self.url) = (name, rooms, url)
        self.allowRoomMention = allowRoomMention
    }
}

/// The arguments of `webhook.update`. A setting that is omitted stays unchanged.
package struct WebhookUpdateRequest: Codable, Sendable {
    package let name: String
    /// The IDs or aliases of the rooms that replace the current rooms.
    package var rooms: [String]?
    /// The new receiver of an outgoing webhook.
    package var url: String?
    /// Whether an incoming webhook may mention everyone in its room.
    package var allowRoomMention: Bool?
    package init(name: String) { self.name = name }
}

/// The result of a webhook command. Only `webhook.add` and `webhook.rotate` return the secret.
package struct WebhookResponse: Codable, Sendable {
    package let name: String
    /// The user ID of the bot.
    package let account: String
    /// The secret URL of an incoming webhook. It is only a path if the server has no public URL.
    package var url: String?
    /// The origin of the receiver after an update. The rest of its URL can contain a secret.
    package var receiver: String?
    /// The signing secret of an outgoing webhook.
    package var secret: String?
    /// The time until which the previous secret also signs, in milliseconds since the Unix epoch.
    package var previousSecretUntil: Int64?
    /// The rooms that the bot cannot join until a member invites it.
    package var needsInvitationTo: [String]?
    package init(name: String, account: String) { (self.name, self.account) = (name, account) }
}
