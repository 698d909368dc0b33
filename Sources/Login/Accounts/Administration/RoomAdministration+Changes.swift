import Commands
import GatewayCore
package import Homeserver
package import MatrixModel
import MatrixRules
import Primitives
import Projections
package import Queries
import RoomEvents

/// The changes that the server's own account makes to rooms for an administrator.
extension RoomAdministration {
    /// The settings of a room that an administrator creates.
    package struct NewRoom: Sendable {
        package var name: String
        package var topic: String?
        package var alias: RoomAlias?
        package var isPublic = false
        package var isSpace = false
        /// The space that lists the room.
        package var parent: RoomID?
        package var administrator: Member?

        package init(name: String) { self.name = name }
    }

    /// Returns a room that administrators can manage.
    ///
    /// - Throws: `MatrixError` for an unknown or erased room, and for a direct chat.
    @discardableResult
    package func manageableRoom(_ roomID: RoomID) async throws -> RoomView {
        let room = try await room(roomID)
        guard !room.isErased else {
            throw MatrixError.invalidParam("Room \(roomID) was erased. Create a new room.")
        }
        guard try room.kind() != .direct else {
            throw MatrixError.invalidParam(
                "Room \(roomID) is a direct chat, which only its members can manage."
            )
        }
        return room
    }

    /// Changes a room. The caller checks `manageableRoom` and the approval, where they apply.
    package func apply(_ change: AdministerRoom.Change, to roomID: RoomID) async throws {
        try await gateway.commands.administer(roomID, change)
    }

    /// Deletes an alias, and returns the room to which it pointed.
    package func release(_ alias: RoomAlias) async throws -> RoomID {
        guard let roomID = try await gateway.reading.latest([alias]).alias(alias)?.roomID else {
            throw MatrixError.notFound("The alias \(alias) does not exist. Check its spelling.")
        }
        // Update the room first, so that a retry still finds the alias.
        do throws(MatrixError) {
            try await gateway.commands.administer(roomID, .withdraw(alias))
        } catch {
            // The alias is deleted even if the room rejects the event.
            guard error.status < 500 else { throw error }
        }
        let partition = gateway.node.map.partition(of: alias)
        _ = try await gateway.perform(.removeAlias(RemoveAlias(alias: alias)), in: partition)
        return roomID
    }

    /// Creates a room in this node's region. The server's account is its creator but not a member.
    package func create(_ new: NewRoom) async throws -> RoomID {
        if let parent = new.parent, try await manageableRoom(parent).kind() != .space {
            throw MatrixError.invalidParam(
                "Room \(parent) is not a space. Name a space as the parent."
            )
        }
        if let alias = new.alias { try await gateway.checkNotReserved(alias: alias) }
        let server = try await AuditScope.recording(nil) {
            try await ServerNotices(gateway).noticesUser(named: "")
        }
        let request = try request(for: new)
        let events = try RoomDraft(request, creator: server, invitees: []).events()
        let creation = CreateRoom(
            creator: server,
            version: request.version,
            roomID: nil,
            events: events.filter { $0.type != "m.room.member" },
            isPublic: new.isPublic,
            alias: new.alias,
            isDirect: false
        )
        let topology = gateway.node.topology()
        let partitions = topology.roomPartitions(in: topology.region(of: gateway.node.number()))
        guard
            case .room(let roomID) = try await gateway.createRoom(
                creation,
                in: partitions,
                for: nil
            )
        else { throw MatrixError.internalError }
        do throws(MatrixError) {
            if let member = new.administrator {
                try await gateway.commands.administer(roomID, .appoint(member))
            }
            if let parent = new.parent {
                try await gateway.commands.administer(parent, .addChild(roomID))
            }
        } catch {
            let problem = "Room \(roomID) was created, but lacks its administrator or its space."
            throw MatrixError(error.code, "\(problem) \(error.message)", status: error.status)
        }
        return roomID
    }

    private func request(for new: NewRoom) throws -> NewRoomRequest {
        let settings = gateway.settings
        let parameters: JSONValue = [
            "visibility": new.isPublic ? "public" : "private",
            "power_level_content_override": [
                "events": Self.eventLevels, "events_default": new.isSpace ? 100 : 0, "invite": 50,
            ],
        ]
        var request = try NewRoomRequest(
            JSONDocument(parsing: parameters.serialized()).root,
            defaultVersion: settings.defaultRoomVersion,
            server: settings.serverName,
            limits: settings.limits
        )
        (request.name, request.topic, request.alias) = (new.name, new.topic, new.alias)
        if new.isSpace {
            request.creationContent = [.init("type", "m.space")]
        } else if gateway.policies.current.encryptsByDefault(request.preset) {
            request.initialState.append(
                .init(type: "m.room.encryption", stateKey: "", content: NewRoomEncryption.content)
            )
        }
        // The join rule is never `restricted`. Adding a member to an empty space needs no approval,
        // and would otherwise give access to this room.
        if let parent = new.parent {
            let content: JSONValue = ["canonical": true, "via": [.string(settings.serverName)]]
            request.initialState.append(
                .init(
                    type: "m.space.parent",
                    stateKey: ByteString(parent),
                    content: content.serialized()
                )
            )
        }
        return request
    }

    /// Level 100 permits an upgrade, because no user is a creator. Every member can join calls.
    private static let eventLevels: JSONValue = [
        "m.room.encryption": 100, "m.room.history_visibility": 100, "m.room.power_levels": 100,
        "m.room.server_acl": 100, "m.room.tombstone": 100, "org.matrix.msc3401.call.member": 0,
    ]

}

extension CommandClient {

    func administer(
        _ roomID: RoomID,
        _ change: AdministerRoom.Change
    ) async throws(MatrixError) {
        let command = AdministerRoom(change, in: roomID)
        try await perform(.administerRoom(command), in: node.map.partition(of: roomID))
    }
}
