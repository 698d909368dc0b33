/// An `m.presence` event. Its content is also the response to `GET /presence/{userId}/status`.
package struct PresenceEvent: Hashable, Sendable {
    package var userID: UserID
    package var presence: Presence
    /// The milliseconds since the user's last activity, or nil if unknown.
    package var activeAgo: UInt64?
    /// The status message, or an empty string.
    package var status: String

    package init(_ userID: UserID, _ presence: Presence, activeAgo: UInt64?, status: String) {
        self.userID = userID
        self.presence = presence
        self.activeAgo = activeAgo
        self.status = status
    }

    package func writeContent(into writer: inout JSONWriter) {
        writer.beginObject()
        // An online user was active in the last few minutes. No further updates are sent until that
        // changes.
        if presence == .online { writer.member("currently_active", true) }
        if let activeAgo { writer.member("last_active_ago", Int64(clamping: activeAgo)) }
        writer.member("presence", presence.name)
        if !status.isEmpty { writer.member("status_msg", status) }
        writer.endObject()
    }

    package var bytes: [UInt8] {
        var writer = JSONWriter(reserving: 160 + status.utf8.count)
        writer.beginObject()
        writer.key("content")
        writeContent(into: &writer)
        writer.member("sender", userID)
        writer.member("type", "m.presence")
        writer.endObject()
        return writer.finish()
    }
}
