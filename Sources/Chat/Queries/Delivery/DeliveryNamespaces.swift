import Homeserver
package import MatrixModel
import Primitives
import Projections

/// The users, rooms and aliases whose events an application service receives.
package struct DeliveryNamespaces: Sendable {
    private let matchesUser: @Sendable (UserID) -> Bool
    let reservesUser: @Sendable (UserID) -> Bool
    let containsRoom: @Sendable (RoomID) -> Bool
    let containsAlias: (@Sendable (RoomAlias) -> Bool)?
    let includesEphemeralEvents: Bool
    let ownsDevices: (@Sendable (UserID) -> Bool)?

    /// - Parameter users: Must also accept the service's own account.
    /// - Parameter exclusiveUsers: Accepts those of the users that are in an exclusive namespace.
    /// - Parameter aliases: Nil if the service has no alias namespace.
    /// - Parameter devices: Accepts the users whose to-device messages and key counts the service
    ///   receives if their accounts are bridged. If nil, it receives no device lists either.
    package init(
        users: @escaping @Sendable (UserID) -> Bool,
        exclusiveUsers: @escaping @Sendable (UserID) -> Bool,
        rooms: @escaping @Sendable (RoomID) -> Bool,
        aliases: (@Sendable (RoomAlias) -> Bool)?,
        includesEphemeralEvents: Bool,
        devices: (@Sendable (UserID) -> Bool)? = nil
    ) {
        ownsDevices = devices
        (matchesUser, reservesUser) = (users, exclusiveUsers)
        (containsRoom, containsAlias) = (rooms, aliases)
        self.includesEphemeralEvents = includesEphemeralEvents
    }

    /// Returns whether the service receives the events of a user's rooms.
    ///
    /// An exclusive namespace needs no approval, so it never includes an ordinary account, even one
    /// that was created while the service was being added. An account that has not reached this
    /// node yet is included, because a bridge would otherwise lose the events of its new users.
    func contains(_ user: UserID, in view: ReadView) throws -> Bool {
        guard matchesUser(user) else { return false }
        return try !reservesUser(user) || view.home(of: user).account(user)?.isBridged != false
    }
}

/// A filter that selects the events of an application service. It must see the events of each room
/// in timeline order.
///
/// - SeeAlso: Matrix Application Service API, "Registration".
struct NamespaceFilter: Sendable {
    let namespaces: DeliveryNamespaces
    /// Whether a user of the namespaces is joined, as of the last event examined in each room.
    private var hasMember: [RoomID: Bool] = [:]

    init(_ namespaces: DeliveryNamespaces) { self.namespaces = namespaces }

    mutating func selects(
        _ position: StreamPosition,
        in rows: RoomRows,
        _ view: ReadView
    ) throws -> Bool {
        let keys = rows.reader.keys
        if let state = try rows.reader[keys.stateLog(rows.room.number, position)],
            state.type == "m.room.member",
            case let user = UserID(trusted: state.stateKey.raw),
            try namespaces.contains(user, in: view)
        {
            hasMember[rows.roomID] = try rows.isJoined(user, at: position) ? true : nil
            return true
        }
        // The sender of any other event is joined, or changes only their own membership.
        hasMember[rows.roomID] = try hasMember(rows, at: position, view)
        return try covers(rows, at: position, view)
    }

    /// Returns whether the service receives all events of a room at a position.
    ///
    /// - Parameter isExamined: Whether the filter has seen all earlier events of the room.
    func covers(
        _ rows: RoomRows,
        at position: StreamPosition,
        isExamined: Bool = true,
        _ view: ReadView
    ) throws -> Bool {
        if try namespaces.containsRoom(rows.roomID)
            || hasMember(rows, at: position, usesCache: isExamined, view)
        {
            return true
        }
        guard let containsAlias = namespaces.containsAlias else { return false }
        // Aliases have no history, so the current ones apply.
        return try view.served.filter(view.store.map.isShared).contains {
            try view.reader($0).aliases(of: rows.roomID).contains(where: containsAlias)
        }
    }

    private func hasMember(
        _ rows: RoomRows,
        at position: StreamPosition,
        usesCache: Bool = true,
        _ view: ReadView
    ) throws -> Bool {
        if usesCache, let known = hasMember[rows.roomID] { return known }
        var isFound = false
        // State keys are never deleted, so the current state names every former member.
        let members = rows.reader.keys.currentState(rows.room.number, type: "m.room.member")
        try rows.reader.scan(members) { key, _ in
            if let user = key.last().map({ UserID(trusted: $0) }),
                try namespaces.contains(user, in: view)
            {
                isFound = try rows.isJoined(user, at: position)
            }
            return !isFound
        }
        return isFound
    }
}
