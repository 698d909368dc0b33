import Accounts
import AdminProtocol
import GatewayCore
import Homeserver
import MatrixModel
import Queries

/// The commands that create and change rooms.
extension AdminCommands {
    var roomAdministration: RoomAdministration { RoomAdministration(gateway) }

    func createRoom(_ request: RoomCreateRequest) throws -> NamedRoom {
        guard request.name.utf8.count <= 255, !request.name.allSatisfy(\.isWhitespace),
            (request.topic ?? "").utf8.count <= 4_096
        else {
            throw AdminFailure.badArgument(
                "Enter a name of 1 to 255 bytes and a topic of at most 4,096 bytes."
            )
        }
        var new = RoomAdministration.NewRoom(name: request.name)
        new.topic = request.topic
        new.isPublic = request.public == true
        new.isSpace = request.space == true
        if let alias = request.alias { new.alias = try localAlias(alias) }
        if let parent = request.parent {
            new.parent = try RoomRequest(roomID: resolvingAlias(parent)).room()
        }
        if let name = request.administrator { new.administrator = try roomMembers([name])[0] }
        return try namedRoom(waiting { [new] in try await roomAdministration.create(new) })
    }

    func appointRoomAdministrator(_ request: RoomAppointRequest) throws -> NamedRoom {
        try changeRoom(request.roomID, .appoint(roomMembers([request.user])[0]))
    }

    func addRoomMembers(_ request: RoomMembersRequest) throws -> NamedRoom {
        try changeRoom(request.roomID, .add(roomMembers(request.users)))
    }

    func removeRoomMembers(_ request: RoomMembersRequest) throws -> NamedRoom {
        let roomID = try manageableRoom(request.roomID)
        let users = try roomAccounts(request.users).map(\.userID)
        try waiting {
            let view = try await gateway.reading.latestGroups()
            let linked = try view.links(to: roomID).map(\.group)
            for user in users {
                guard let group = try view.groups(of: user, among: linked).first?.name else {
                    continue
                }
                throw MatrixError.invalidParam(
                    "The linked group \(group) would add \(user) again. Remove the user from the "
                        + "group first, or ask a room administrator to ban the user."
                )
            }
            try await roomAdministration.apply(.remove(users), to: roomID)
        }
        return try namedRoom(roomID)
    }

    func changeRoom(_ id: String, _ change: AdministerRoom.Change) throws -> NamedRoom {
        let roomID = try manageableRoom(id)
        try waiting { try await roomAdministration.apply(change, to: roomID) }
        return try namedRoom(roomID)
    }

    func releaseAlias(_ request: RoomAliasRequest) throws -> NamedRoom {
        let alias = try localAlias(request.alias)
        return try namedRoom(waiting { try await roomAdministration.release(alias) })
    }

    /// Returns the rooms that have no administrator without a user, who may have left already.
    func roomsNeedingSuccessor(to name: String) throws -> [NamedRoom] {
        try waiting {
            let user = try await AccountAdministration(accountService).find(name).userID
            let (ids, view) = try await gateway.reading.roomsEverEntered(
                by: user,
                .confirmedIfReachable
            )
            return try ids.filter { try view.room($0)?.needsSuccessor(to: user) == true }
                .map { try NamedRoom($0, in: view) }
        }
    }

    // MARK: Arguments

    /// Returns the ID of the room to which an alias points. Any other text is returned unchanged.
    func resolvingAlias(_ text: String) throws -> String {
        guard case .alias(let alias) = RoomReference(text) else { return text }
        return try waiting { try await gateway.reading.latest([alias]).roomID(named: text) }?.raw
            ?? text
    }

    /// Parses the argument `room_id`, and throws unless administrators can manage the room.
    func manageableRoom(_ id: String) throws -> RoomID {
        let roomID = try RoomRequest(roomID: id).room()
        _ = try waiting { try await roomAdministration.manageableRoom(roomID) }
        return roomID
    }

    private func localAlias(_ text: String) throws -> RoomAlias {
        let server = gateway.settings.serverName
        var localpart = text.hasPrefix("#") ? text.dropFirst() : text[...]
        if localpart.hasSuffix(":\(server)") { localpart = localpart.dropLast(server.count + 1) }
        guard let alias = RoomAlias(localpart: String(localpart), on: ServerName(trusted: server))
        else {
            throw AdminFailure.badArgument("Enter an alias such as `sales` or `#sales:\(server)`.")
        }
        return alias
    }

    private func roomAccounts(_ names: [String]) throws -> [AccountView] {
        guard (1...AdministerRoom.usersMax).contains(names.count) else {
            throw AdminFailure.badArgument(
                "Name 1 to \(AdministerRoom.usersMax) users. For more, link a group."
            )
        }
        return try waiting {
            var found: [AccountView] = []
            for name in names {
                found.append(try await AccountAdministration(accountService).find(name))
            }
            return found
        }
    }

    private func roomMembers(_ names: [String]) throws -> [Member] {
        let found = try roomAccounts(names)
        if let closed = found.first(where: \.isDeactivated) {
            throw AdminFailure.badArgument(
                "\(closed.userID) is deactivated. Name an active account."
            )
        }
        return try waiting { try found.map { try $0.member() } }
    }

    private func namedRoom(_ roomID: RoomID) throws -> NamedRoom {
        try waiting { try await NamedRoom(roomID, in: gateway.reading.latest([roomID])) }
    }
}

extension NamedRoom {
    fileprivate init(_ roomID: RoomID, in view: ReadView) throws {
        self.init(roomID: roomID)
        let room = try view.metadata(of: roomID)
        (name, alias) = try (room?.name(), room?.alias())
    }
}
