import Commands
import Credentials
package import MatrixModel
package import Primitives
package import Queries

/// Reads for endpoints. Each read waits until this node has applied all previously acknowledged
/// writes, unless the call has a weaker `consistency`.
extension Call {
    /// Returns a copy of the call whose reads have the given consistency.
    package func with(_ consistency: ReadConsistency) -> Call {
        var call = self
        call.consistency = consistency
        return call
    }

    /// Runs `body` with local reads. If it fails with status 403 or 404, runs it again behind a
    /// read barrier, because the user may have learned of a very recent write in some other way.
    package func locally<Value>(_ body: (Call) async throws -> Value) async throws -> Value {
        guard gateway.reading.readsLocally else { return try await body(self) }
        do {
            return try await body(with(.local(authenticated?.session.userID)))
        } catch let error as MatrixError where error.status == 403 || error.status == 404 {
            return try await body(with(.confirmedIfReachable))
        }
    }

    /// Returns an up-to-date view of the partitions that store these rooms, users and aliases.
    package func latest(_ ids: any ByteStringRepresentable...) async throws -> ReadView {
        try await gateway.reading.latest(ids.map { ByteString($0) }, consistency)
    }

    /// Returns an up-to-date view of all partitions.
    package func latestOfAll() async throws -> ReadView {
        try await gateway.reading.latestOfAll(consistency)
    }

    /// The caller's identity in the form that queries take.
    package var requester: Requester { Requester(userID: user, deviceID: session.deviceID) }

    /// The caller's own account.
    package func ownAccount() async throws -> AccountView {
        try await latest(user).ownAccount(user)
    }

    /// Returns an active local account, other than the server notices user. Throws a 404 error if
    /// there is none.
    package func account(_ user: UserID) async throws -> AccountView {
        try await latest(user).activeAccount(user)
    }

    /// Returns a room, or throws a 404 error if it does not exist.
    package func room(_ roomID: RoomID) async throws -> RoomView {
        try await latest(roomID).existingRoom(roomID)
    }

    /// Resolves a room alias or parses a room ID.
    package func resolve(_ text: String) async throws -> RoomID {
        switch RoomReference(text) {
        case nil: throw MatrixError.invalidParam("Invalid room ID or room alias")
        case .id(let roomID): return roomID
        case .alias(let alias):
            guard let roomID = try await roomID(of: alias) else {
                throw MatrixError.notFound("Room alias not found")
            }
            return roomID
        }
    }
}

extension Gateway {
    /// Returns the current state of an account, or nil if it does not exist.
    package func account(
        _ user: UserID,
        _ consistency: ReadConsistency = .linearizable
    ) async throws -> AccountView? {
        try await commands.account(user, consistency)
    }

    /// Like `account`, for a name from a login form. A name that this node has never seen counts as
    /// unknown during a network cut, because it may be the LDAP name of a reachable account.
    package func account(loggingInAs user: UserID) async throws -> AccountView? {
        let isKnown = try reading.keyID(of: user) != nil
        return try await account(user, isKnown ? .linearizable : .confirmedIfReachable)
    }
}
