package import MatrixModel
package import Primitives
package import Projections

/// The ID of a group of users. It survives a rename and is never reused.
package typealias UserGroupID = RandomID<UserGroupRow>

/// A group of users in the control partition. Its members and its links are separate rows.
package struct UserGroupRow: Row {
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

    package let id: UserGroupID
    package var name: String
    package let source: Source
    /// The identifier of the group at its source. A source never finds its groups by name.
    package var externalID: String

    package init(id: UserGroupID, name: String, source: Source = .local, externalID: String = "") {
        (self.id, self.name, self.source) = (id, name, source)
        self.externalID = externalID
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(id)
        writer.string(name)
        writer.u8(source.rawValue)
        writer.string(externalID)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = try reader.string()
        name = try reader.string()
        let number = try reader.u8()
        guard let source = Source(rawValue: number) else { throw .unknownKind(UInt64(number)) }
        self.source = source
        externalID = try reader.string()
    }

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

/// The settings of the link that makes the members of a group members of a room.
package struct GroupLinkRow: Row {
    /// The lowest power level of the members. Zero leaves their levels unchanged.
    package var powerLevel: UInt8
    /// Whether group members who joined the room in another way become managed.
    package var adopts: Bool
    /// Whether the link adds members while the room is private. A link to a public room needs no
    /// approval, so it must not open the room after the room has become private.
    package var opensPrivateRoom: Bool

    package init(powerLevel: UInt8, adopts: Bool, opensPrivateRoom: Bool) {
        (self.powerLevel, self.adopts, self.opensPrivateRoom) = (
            powerLevel, adopts, opensPrivateRoom
        )
    }

    package func encode(into writer: inout ByteWriter) {
        writer.u8(powerLevel)
        writer.bool(adopts)
        writer.bool(opensPrivateRoom)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        powerLevel = try reader.u8()
        adopts = try reader.bool()
        opensPrivateRoom = try reader.bool()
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

    /// Returns the links of a group, each with the ID of its room.
    package func groupLinks(_ id: UserGroupID) throws -> [(name: RoomID, row: GroupLinkRow)] {
        try named(keys.groupLinks(id), as: RoomID.self)
    }
}
