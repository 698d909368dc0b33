import Configuration
import Credentials
import HTTPService
package import MatrixModel
import Queries

/// The rule under which an external account may call an endpoint.
package enum ExternalAccess: Sendable {
    /// The endpoint reveals nothing about other accounts, or about rooms other than the caller's.
    case unrestricted
    /// The path must name a room that the caller has joined or is invited to.
    case ownRoom
    /// The path must name the caller or a member of such a room.
    case contact
    /// The handler omits what the caller may not find, as with `Call.userFilter`.
    case filtered
    case refused
}

/// The restrictions of external accounts. A hidden room or user causes the same error as one that
/// does not exist.
extension Call {
    /// Whether the caller has the session of an external account.
    package var isExternal: Bool { authenticated?.session.isExternal == true }

    /// Returns a function that determines whether the caller may find a user.
    ///
    /// - Parameter users: The only users that will be passed to the function, if they are known.
    package func userFilter(among users: [UserID]? = nil) async throws -> @Sendable (UserID) -> Bool
    {
        guard isExternal else { return { _ in true } }
        let contacts = try await gateway.reading.contacts(of: user, among: users, consistency)
        return { contacts.contains($0) }
    }

    /// Throws a 404 error unless the caller may find all of the users.
    package func checkMayFind(_ users: [UserID]) async throws {
        guard users.allSatisfy(try await userFilter()) else {
            throw MatrixError.notFound("User not found on this server")
        }
    }

    /// Returns whether public rooms are hidden from a caller without a token, who could be the user
    /// of an external account.
    package func hidesRoomsFromAnonymousCaller() throws -> Bool {
        try authenticated == nil && !settings.server.directoryWithoutLogin
            && gateway.reading.mayHaveExternalAccounts()
    }

    /// Applies the endpoint's rule to an external caller.
    func checkExternalAccess() async throws {
        switch endpoint.externalAccess {
        case .unrestricted, .filtered: break
        case .refused: throw MatrixError.refusedToExternal
        case .contact: try await checkMayFind([lookupKey("userId")])
        case .ownRoom:
            let parameters = request.parameters
            let name = parameters["roomId"] ?? parameters["roomAlias"] ?? path("roomIdOrAlias")
            let roomID = try await resolve(name)
            if try await latest(roomID).isJoinedOrInvited(user, in: roomID) { return }
            throw name.hasPrefix("#")
                ? MatrixError.notFound("Room alias not found")
                : MatrixError.forbidden("An external account needs an invitation to this room.")
        }
    }
}

extension MatrixError {
    /// The error for an action that no external account may perform.
    static let refusedToExternal = forbidden(
        "An external account cannot do this. Ask a member of staff."
    )
}
