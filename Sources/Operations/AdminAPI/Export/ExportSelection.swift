import ArchiveFormat
import Homeserver
import MatrixModel
import Primitives
import Queries
import Sync

/// The accounts, files and rooms that an export contains, sorted by their IDs.
struct ExportSelection {
    enum Scope: Equatable {
        case server
        case room
        case user(UserID)
    }

    let scope: Scope
    let rooms: [RoomTranscript]
    private(set) var accounts: [AccountView]
    /// The files to which the rooms refer. An export of the server does not need them.
    private var referencedFiles: Set<ByteString> = []

    /// Selects the data of `subject`, which is a user ID, a room ID, an alias or `server`.
    init(_ subject: String, in view: ReadView) throws {
        let user = UserID(subject)
        let roomIDs: [RoomID]
        if subject == "server" || user != nil {
            scope = user.map { .user($0) } ?? .server
            roomIDs = try view.allRooms().map(\.roomID).sorted()
        } else {
            scope = .room
            roomIDs = try view.roomID(named: subject).map { [$0] } ?? []
        }
        rooms = try roomIDs.compactMap { try RoomTranscript($0, for: user, in: view) }
        accounts = try view.accounts()
        guard scope != .server else { return }
        guard try user.map({ try view.account($0) != nil }) ?? !rooms.isEmpty else {
            throw ArchiveFailure(
                "The snapshot does not contain \(subject). Check the name and the snapshot's time."
            )
        }
        try removeUnrelatedAccounts(view)
    }

    /// Returns whether the export contains a user's private data, such as keys and settings.
    func includesPrivateData(of user: UserID) -> Bool { scope == .server || scope == .user(user) }

    func includes(_ receipt: Receipt) -> Bool {
        receipt.type == "m.read" || includesPrivateData(of: receipt.userID)
    }

    func includes(_ file: MediaListItem) -> Bool {
        if case .user = scope, file.row.isQuarantined { return false }
        return includesPrivateData(of: file.row.userID)
            || referencedFiles.contains(ByteString(file.id.text))
    }

    private mutating func removeUnrelatedAccounts(_ view: ReadView) throws {
        var users: Set<UserID> = []
        for room in rooms {
            users.formUnion(try room.aliases().map(\.creator))
            try room.events { event in
                users.insert(event.sender)
                if let member = event.stateKey.flatMap({ UserID($0.raw) }) { users.insert(member) }
                referencedFiles.formUnion(room.mediaIDs(in: event))
            }
        }
        for user in accounts.map(\.userID) where !users.contains(user) {
            if includesPrivateData(of: user) { users.insert(user) }
            try view.unpurgedMedia(of: user) { if includes($0) { users.insert(user) } }
        }
        accounts.removeAll { !users.contains($0.userID) }
    }
}
