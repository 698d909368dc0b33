import ArchiveFormat
import MatrixModel
import MessageText
import Platform
import Primitives

/// A user as the export describes it.
struct SourceUser {
    /// A raw value is the kind of the account in the archive.
    enum Kind: String { case staff, external, other }

    /// The ID by which the export refers to the user.
    let key: String
    let name: String
    var displayName: String?
    var email: String?
    var kind = Kind.other
    var isActive = false
    var isAdmin = false
    /// The end of a guest's access, in seconds since 1970.
    var expirySeconds: Int64?

    var isActiveStaff: Bool { isActive && kind == .staff }
}

/// The users of an export. It assigns a unique user ID to each of them, and writes their accounts.
final class UserDirectory {
    private static let nameBytesMax = 64

    /// The user IDs in the order of their assignment.
    private(set) var all: [UserID] = []

    private let server: ServerName
    private let archive: ArchiveWriter
    private var map: UserMap
    private var byKey: [ByteString: UserID] = [:]
    private var users: [UserID: SourceUser] = [:]
    private var identities: [UserID: JSONValue] = [:]
    private var takenIDs: Set<UserID>
    private var takenAddresses: Set<ByteString>
    private var nameUses: [ByteString: Int] = [:]
    private var caretakerID: UserID?

    init(map: UserMap, server: ServerName, archive: ArchiveWriter) {
        (self.map, self.server, self.archive) = (map, server, archive)
        takenIDs = Set(map.rows.values.compactMap(\.userID))
        takenAddresses = Set(map.rows.values.compactMap(\.email))
    }

    subscript(id: UserID) -> SourceUser {
        guard let user = users[id] else {
            preconditionFailure("the directory assigns all user IDs")
        }
        return user
    }

    func find(_ key: String) -> UserID? { byKey[ByteString(key)] }

    func displayName(of id: UserID) -> String { (self[id].displayName ?? self[id].name).singleLine }

    func mention(of id: UserID) -> SlackText {
        SlackText(mention: "@" + displayName(of: id), url: "https://matrix.to/#/\(id)")
    }

    /// Adds the export's list of users. In a collision, active users and valid names have priority.
    func add(_ list: [SourceUser]) throws {
        func rank(_ user: SourceUser) -> Int {
            (user.isActive ? 0 : 2) + (UserID(new: user.name, on: server) == nil ? 1 : 0)
        }
        for user in list.sorted(by: { rank($0) < rank($1) }) {
            if find(user.key) == nil {
                byKey[ByteString(user.key)] = try insert(user)
            } else {
                try archive.addNote(
                    .omitted,
                    "The export lists the user twice.",
                    subject: user.key.singleLine
                )
            }
        }
    }

    /// Returns the ID of a user. A user that the export does not list gets a deactivated account.
    func resolve(_ key: String, displayName: String? = nil) throws -> UserID {
        if let id = find(key) { return id }
        let id = try insert(SourceUser(key: key, name: key.lowercased(), displayName: displayName))
        byKey[ByteString(key)] = id
        try archive.addNote(
            .changed,
            "A bot or user that the export does not list has a deactivated account.",
            subject: id.raw
        )
        return id
    }

    /// Returns the locked account that stays in rooms without staff, so that users can be added.
    func caretaker() throws -> UserID {
        let id =
            try caretakerID
            ?? insert(
                SourceUser(key: "(none)", name: "import", displayName: "Import", isActive: true)
            )
        caretakerID = id
        return id
    }

    func writeAccounts() throws {
        if let place = map.rows.values.map(\.place).min() {
            throw UserMap.failure(place, "the export has no such user")
        }
        for id in all {
            let user = self[id]
            let account: JSONValue = [
                "user_id": .string(id.raw), "kind": .string(user.kind.rawValue),
                "created_ts": .integer(Int64(WallTime.now.milliseconds)),
                "profile": ["displayname": .string(displayName(of: id))],
                "email": user.email.map(JSONValue.string) ?? .null,
                "expires_ts": user.expirySeconds.map {
                    .integer(Int64(UInt32(clamping: $0)) * 1_000)
                } ?? .null,
                "identities": identities[id] ?? .null, "locked": .bool(id == caretakerID),
                "deactivated": .bool(!user.isActive), "admin": .bool(user.isAdmin && user.isActive),
            ]
            try archive.add(.account, account)
        }
    }

    private func insert(_ source: SourceUser) throws -> UserID {
        let row = map.rows.removeValue(forKey: ByteString(source.key))
        let id = try row?.userID ?? freeID(for: source)
        let name = source.name.lowercased() == source.key.lowercased() ? "" : " (\(source.name))"
        let subject = "\((source.key + name).singleLine) \(id)"
        if row?.userID == nil, id.localpart != source.name {
            try archive.addNote(
                .changed,
                "The user name was invalid or taken, and has changed.",
                subject: subject
            )
        }
        var user = source
        user.email = nil
        if user.isActive, user.kind != .other {
            user.email = row?.email?.raw
            if user.email == nil, let address = source.email.flatMap(UserMap.address),
                takenAddresses.insert(address).inserted
            {
                user.email = address.raw
            }
            if let identity = row?.identity { identities[id] = [identity] }
            let reason =
                switch (row?.identity, user.email) {
                case (.some, _): "The user signs in with single sign-on."
                case (.none, .some): "The user needs a sign-in link by email."
                case (.none, .none):
                    "The user needs a sign-in link, but has no valid and unique email address."
                }
            try archive.addNote(.notice, reason, subject: subject)
        }
        users[id] = user
        all.append(id)
        return id
    }

    private func freeID(for user: SourceUser) throws -> UserID {
        let names = [user.name, user.key].map { name in
            name.lowercased().utf8.filter {
                "abcdefghijklmnopqrstuvwxyz0123456789._-".utf8.contains($0)
            }
        }
        let bytes = names.first { !$0.isEmpty } ?? Array("user".utf8)
        let base = ByteString(String(decoding: bytes.prefix(Self.nameBytesMax), as: UTF8.self))
        while true {
            let number = nameUses[base, default: 0] + 1
            nameUses[base] = number
            guard let id = UserID(new: number == 1 ? base.raw : "\(base)-\(number)", on: server)
            else {
                throw ArchiveFailure(
                    "The user ID of \(base) is too long. Set a shorter name with --user-map."
                )
            }
            if takenIDs.insert(id).inserted { return id }
        }
    }
}
