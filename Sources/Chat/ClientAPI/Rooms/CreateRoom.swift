import GatewayCore
import HTTPService
import Homeserver
import MatrixModel
import MatrixRules
import Platform
import Primitives
import Projections
import Queries
import RoomEvents

/// `POST /_matrix/client/v3/createRoom`
/// <https://spec.matrix.org/v1.15/client-server-api/#post_matrixclientv3createroom>
extension Endpoint {
    static let createRoom = Endpoint(
        .post,
        "/createRoom",
        by: .userOrService,
        counts: .request,
        rate: .createRoom
    ) { call in
        let body = try call.optionalBody()
        var request = try NewRoomRequest(
            body,
            defaultVersion: call.settings.defaultRoomVersion,
            server: call.settings.serverName,
            limits: call.settings.limits
        )
        try call.checkPermissions(for: request)
        try await call.checkMayFind(request.invitees)
        try request.encrypt(by: call.policies.newRoomEncryption)
        let partitions = try call.roomPartitions(in: try body.text(regionField))
        return try await call.makeRoom(request, in: partitions).roomReply
    }
}

/// The field of the request that names the region of the new room.
private let regionField: StaticString = "io.warbler.region"

extension Call {
    /// Returns the partitions for a new room in a region, which defaults to this node's region.
    fileprivate func roomPartitions(in region: String?) throws(MatrixError) -> [PartitionID] {
        let topology = gateway.node.topology()
        guard let region else {
            return topology.roomPartitions(in: topology.region(of: gateway.node.number()))
        }
        let known = topology.regions.filter { !topology.members(in: $0).isEmpty }
        guard known.contains(where: { $0.sameBytes(as: region) }) else {
            throw .invalidParam(
                known.isEmpty
                    ? "This server has no regions. Omit \(regionField)."
                    : "\(regionField) must be one of: \(known.sorted().joined(separator: ", "))"
            )
        }
        return topology.roomPartitions(in: region)
    }

    /// Creates a room.
    ///
    /// - Parameter partitions: The partitions that may store the room. There must be at least one.
    fileprivate func makeRoom(
        _ request: NewRoomRequest,
        in partitions: [PartitionID]
    ) async throws -> CommandResult {
        try countRoom(inviting: request.invitees.count)
        try await provision(request.invitees)
        // An account's leader undoes the membership if the account was just deactivated.
        let members = try await locally { call in
            let users = [call.user] + request.invitees
            let view = try await call.gateway.reading.latest(users, call.consistency)
            // Swift 6.3 crashes while optimising this closure if it returns a tuple and uses `map`.
            var members = [try view.ownAccount(call.user).member()]
            for invitee in request.invitees {
                members.append(try view.activeAccount(invitee).invitee())
            }
            return members
        }
        let (creator, invitees) = (members[0], Array(members.dropFirst()))
        let events = try RoomDraft(request, creator: creator, invitees: invitees).events()
        if let alias = request.alias { try await checkMayManage(alias) }
        let creation = CreateRoom(
            creator: creator,
            version: request.version,
            roomID: nil,
            events: events,
            isPublic: request.isPublished,
            alias: request.alias,
            isDirect: request.isDirect
        )
        return try await gateway.createRoom(creation, in: partitions, for: self)
    }
}

extension Call {
    /// Charges a new room and its invitations to the user's daily limits.
    func countRoom(inviting count: Int) throws(MatrixError) {
        guard !isExemptFromLimits else { return }
        try countInvitations(count)
        let now = MonotonicTime.now
        guard gateway.limiter.take(.roomsPerDay, user, now: now) == nil else {
            throw .dailyLimit("rooms created")
        }
    }

    func countInvitations(_ count: Int) throws(MatrixError) {
        guard count > 0, !isExemptFromLimits else { return }
        try observe(count, as: .invitations)
        let now = MonotonicTime.now
        let cost = Double(count)
        guard gateway.limiter.take(.invitesPerDay, user, cost: cost, now: now) == nil else {
            throw .dailyLimit("invitations sent")
        }
    }
}

extension MatrixError {
    fileprivate static func dailyLimit(_ what: String) -> MatrixError {
        .limitReached("You have reached the daily limit on \(what). Try again later.")
    }
}

extension NewRoomRequest {
    /// Enables encryption if `policy` requires it and the client did not enable it. A space is not
    /// a chat room and is left unchanged.
    fileprivate mutating func encrypt(by policy: NewRoomEncryption) throws(MatrixError) {
        func contents(_ type: ByteString) -> [JSONView?] {
            initialState.filter { $0.type == type && $0.stateKey.isEmpty }
                .map { try? JSONDocument(parsing: $0.content).root }
        }
        guard !initialState.contains(where: { policy.mayForbid($0.type) }) else {
            throw .forbidden(
                "initial_state must not contain unencrypted messages on this server (server.encrypt_new_rooms)"
            )
        }
        let type: ByteString = "m.room.encryption"
        // Some clients always request encryption, and could create no room if this were an error.
        if policy == .never { initialState.removeAll { $0.type == type } }
        let given = contents(type)
        for content in given { try policy.checkAlgorithm(in: content) }
        // Join rules in the initial state can make a room with the public preset private.
        let isClosed = contents("m.room.join_rules").last.map { JoinRules($0).rule != .public }
        let isForced =
            policy.includes(preset) || isDirect && policy.isForced
            || isClosed == true && policy.includes(.privateChat)
        guard isForced, given.isEmpty, !creationContent.contains(.init("type", "m.space"))
        else { return }
        initialState.append(
            InitialState(type: type, stateKey: "", content: NewRoomEncryption.content)
        )
    }
}
