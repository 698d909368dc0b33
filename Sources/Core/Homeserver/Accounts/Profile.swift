package import MatrixModel

/// A user's profile, which is stored as encrypted JSON. The display name and avatar are copied into
/// member events, and the other fields are read on request.
package struct Profile: Hashable, Sendable {
    /// The maximum size of the whole profile as JSON, in bytes.
    package static let bytesMax = 64 << 10

    package var displayName: String?
    package var avatarURL: String?
    /// Additional fields that clients define. Each key occurs once.
    package var customFields: [JSONValue.Member]

    package init(
        displayName: String? = nil,
        avatarURL: String? = nil,
        customFields: [JSONValue.Member] = []
    ) {
        self.displayName = displayName
        self.avatarURL = avatarURL
        self.customFields = customFields
    }

    package init(_ bytes: [UInt8]) throws(JSONError) {
        let root = try JSONDocument(parsing: bytes, limits: .stored).root
        displayName = root["displayname"]?.string
        avatarURL = root["avatar_url"]?.string
        customFields = root.members.filter { $0.key != "displayname" && $0.key != "avatar_url" }
            .map { JSONValue.Member($0.key, JSONValue($0.value)) }
    }

    package var encoded: [UInt8] {
        var writer = JSONWriter()
        writer.beginObject()
        writeAll(into: &writer)
        writer.endObject()
        return writer.finish()
    }

    /// Writes the members `avatar_url` and `displayname`, in canonical order.
    package func write(into writer: inout JSONWriter) {
        if let avatarURL { writer.member("avatar_url", avatarURL) }
        if let displayName { writer.member("displayname", displayName) }
    }

    package func writeAll(into writer: inout JSONWriter) {
        write(into: &writer)
        for field in customFields {
            writer.key(field.key)
            writer.value(field.value)
        }
    }

    /// The part of the profile that is shown in rooms.
    package var memberProfile: Profile { Profile(displayName: displayName, avatarURL: avatarURL) }
}
