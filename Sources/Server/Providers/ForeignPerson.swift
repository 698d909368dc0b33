import Primitives

/// Somebody whom another system knows: by a name that never changes and is never given to others.
package struct ForeignPerson: Sendable, Hashable {
    /// `sub` of OpenID Connect, `entryUUID` (Active Directory: `objectGUID`) of a directory.
    package let subject: String
    /// What they would like to be called here; a wish, no proof.
    package let name: String?
    package let displayName: String?
    /// They showed a second factor there, and the configuration says that it counts.
    package let hasSecondFactor: Bool
    /// What their groups at an OpenID provider make them here.
    package var role: String?

    /// What OpenID Connect allows a `sub`. It stands in keys of rows.
    package static let subjectBytesMax = 255
    /// Longer wishes are none.
    package static let nameBytesMax = 255

    /// Nil for whom nobody could tell from others.
    package init?(
        subject: String,
        name: String? = nil,
        displayName: String? = nil,
        hasSecondFactor: Bool = false
    ) {
        // Plain characters: texts of other ones can be the same and differ in their bytes.
        guard (1...Self.subjectBytesMax).contains(subject.utf8.count),
            subject.utf8.allSatisfy({ (0x20..<0x7F).contains($0) })
        else { return nil }
        self.subject = subject
        self.name = Self.wish(name)
        self.displayName = Self.wish(displayName)
        self.hasSecondFactor = hasSecondFactor
    }

    private static func wish(_ text: String?) -> String? {
        guard let text, (1...nameBytesMax).contains(text.utf8.count),
            !CombiningMarks.exceedLimit(in: ArraySlice(text.utf8))
        else { return nil }
        return text
    }
}

/// The role that the members of a group have here. Of several, the first that fits counts.
package struct RoleOfGroup: Sendable, Hashable {
    package let role: String
    /// A value of the claim `groups`; for a directory, a filter.
    package let group: String

    package init(role: String, group: String) {
        self.role = role
        self.group = group
    }
}
