package import MatrixModel
package import Primitives
package import Projections

/// The ID of a group of users. It survives a rename and is never reused.
package typealias UserGroupID = RandomID<UserGroupRow>

extension UserGroupRow {
    /// The origin of a group's members.
    package enum Source: UInt8, Sendable {
        case builtIn = 0
        case local = 1
        case ldap = 2
        case oidc = 3
        case scim = 4

        /// The name in the results of commands.
        package var name: String {
            switch self {
            case .builtIn: "built-in"
            case .local: "local"
            case .ldap: "ldap"
            case .oidc: "oidc"
            case .scim: "scim"
            }
        }
    }

    /// The built-in group. Only its links are stored, and its members follow from the accounts.
    package static let allStaff = UserGroupRow(
        id: UserGroupID(trusted: "all-staff"),
        name: "all-staff",
        source: .builtIn
    )
    private static let nameBytesMax = 100
    /// The maximum length of `externalID`.
    package static let externalIDBytesMax = 255

    /// Returns the form in which names are compared, which ignores ASCII case.
    package static func key(ofName name: String) -> ByteString {
        let bytes: [UInt8] = name.utf8.map { (0x41...0x5A).contains($0) ? $0 | 0x20 : $0 }
        return ByteString(String(decoding: bytes, as: UTF8.self))
    }

    /// Returns the reason why no group can have this name, or nil if the name is valid.
    package static func problem(withName name: String) -> String? {
        func isAllowed(_ scalar: Unicode.Scalar) -> Bool {
            let category = scalar.properties.generalCategory
            return category != .control && category != .format && scalar != ";" && scalar != "|"
        }
        guard (1...nameBytesMax).contains(name.utf8.count),
            name.unicodeScalars.allSatisfy(isAllowed),
            name.first?.isWhitespace == false, name.last?.isWhitespace == false
        else {
            return "A group name must have 1 to \(nameBytesMax) bytes, without ; or |, control "
                + "characters or surrounding spaces."
        }
        guard key(ofName: name) == ByteString(allStaff.name) else { return nil }
        return "The name all-staff is reserved for the built-in group. Choose another name."
    }
}

extension StateKeys {
    func userGroup(_ id: UserGroupID) -> RowKey<UserGroupRow> { RowKey(key(.userGroup).last(id)) }

    var userGroups: RowPrefix<UserGroupRow> { RowPrefix(key(.userGroup)) }

    func groupMember(_ id: UserGroupID, _ user: UserID) -> RowKey<BareRow> {
        RowKey(key(.groupMember).text(id).last(user))
    }

    func groupMembers(_ id: UserGroupID) -> RowPrefix<BareRow> {
        RowPrefix(key(.groupMember).text(id))
    }

    func groupLink(_ id: UserGroupID, _ room: RoomID) -> RowKey<GroupLinkRow> {
        RowKey(key(.groupLink).text(id).last(room))
    }

    func groupLinks(_ id: UserGroupID) -> RowPrefix<GroupLinkRow> {
        RowPrefix(key(.groupLink).text(id))
    }
}

/// The queries for groups. The reader must belong to the control partition.
extension StateReader {
    /// Returns the built-in group, and then the other groups sorted by name.
    package func userGroups() throws -> [UserGroupRow] {
        let stored = try named(keys.userGroups, as: UserGroupID.self).map {
            (key: UserGroupRow.key(ofName: $0.row.name), row: $0.row)
        }
        return [UserGroupRow.allStaff] + stored.sorted { $0.key < $1.key }.map(\.row)
    }

    /// Returns the stored members of a group in order, including deactivated accounts.
    package func groupMembers(_ id: UserGroupID) throws -> [UserID] {
        try named(keys.groupMembers(id), as: UserID.self).map(\.name)
    }

    /// Returns whether a user is a stored member of a group.
    package func isMember(_ user: UserID, of id: UserGroupID) throws -> Bool {
        try self[keys.groupMember(id, user)] != nil
    }

    /// Returns the link of a group to a room, if there is one.
    package func groupLink(_ id: UserGroupID, _ room: RoomID) throws -> GroupLinkRow? {
        try self[keys.groupLink(id, room)]
    }

    /// Returns the links of a group, each with the ID of its room.
    package func groupLinks(_ id: UserGroupID) throws -> [(name: RoomID, row: GroupLinkRow)] {
        try named(keys.groupLinks(id), as: RoomID.self)
    }
}
