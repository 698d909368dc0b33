import Encryption
package import HTTPService
import Homeserver
package import Identity
import Keyspace
package import MatrixModel
package import Primitives
import Reading

/// One request on its way through an endpoint.
package struct Call: Sendable {
    package let gateway: Gateway
    package let request: HTTPRequest
    /// Nil only where the endpoint takes anyone.
    package let authenticated: Authenticated?

    package struct Authenticated: Sendable {
        package let session: Session
        package let mac: TokenMAC
    }

    package var settings: GatewaySettings { gateway.settings }
    package var time: WallTime { gateway.time }

    /// Of endpoints that ask for a user.
    package var session: Session {
        guard let authenticated else {
            preconditionFailure("an endpoint for anyone asked who its caller is")
        }
        return authenticated.session
    }

    package var user: UserID { session.userID }

    // MARK: Path

    /// A place of the route's template.
    package func path(_ name: String) -> String {
        guard let value = request.parameters[name] else {
            preconditionFailure("the route has no place \(name)")
        }
        return value
    }

    /// Returns a path parameter as a lookup key, without validating it.
    ///
    /// A malformed ID matches nothing, so it gets the same response as an unknown ID.
    package func lookupKey<Key: ByteStringRepresentable>(_ name: String) -> Key {
        Key(trusted: path(name))
    }

    package func roomID() throws(MatrixError) -> RoomID {
        guard let roomID = RoomID(path("roomId")) else { throw .invalidParam("Invalid room ID") }
        return roomID
    }

    package func deviceID() throws(MatrixError) -> DeviceID {
        try DeviceID.parse(path("deviceId"), in: "The request path")
    }

    /// The user in the path, who must be the caller.
    package func ownUser() throws(MatrixError) -> UserID {
        guard UserID(path("userId")) == user else {
            throw .forbidden("You cannot access or change another user's data")
        }
        return user
    }

    package func transactionID() throws(MatrixError) -> ByteString {
        let text = ByteString(path("txnId"))
        guard (1...255).contains(text.utf8.count) else {
            throw .invalidParam("A transaction ID must be 1 to 255 bytes long")
        }
        return text
    }

    // MARK: Query

    /// A number in the query; nil where there is none.
    package func number(_ name: String, from least: Int = 0) throws(MatrixError) -> Int? {
        try queryNumber(request.query(name), name, from: least)
    }

    // MARK: Body

    /// The body, which must be a JSON object.
    /// - Parameter bytesMax: where the endpoint takes more than others.
    package func body(bytesMax: Int? = nil) throws(MatrixError) -> JSONView {
        let limits = JSONLimits.accepted(
            bytes: bytesMax ?? settings.limits.bodyBytes,
            depth: settings.limits.jsonDepth
        )
        let root: JSONView
        do throws(JSONError) {
            root = try JSONDocument(parsing: request.body, limits: limits).root
        } catch {
            throw MatrixError(error)
        }
        guard root.isObject else { throw .badJSON("The request body must be a JSON object") }
        return root
    }

    /// The body where clients may leave it out.
    package func optionalBody() throws(MatrixError) -> JSONView {
        guard !request.body.isEmpty else { return .emptyObject }
        return try body()
    }

    package typealias Content = (view: JSONView, bytes: [UInt8])

    /// The body as the content of an event: canonical JSON.
    package func content(strict isStrict: Bool = true) throws(MatrixError) -> Content {
        let view = try body()
        return (view, try view.canonicalContent(strict: isStrict))
    }

    /// The same for an event of this room, which may be of a version that lets any number stand. Its
    /// rows are asked only where that matters.
    package func content(in roomID: RoomID) async throws -> Content {
        do throws(MatrixError) {
            return try content()
        } catch {
            guard error.code == .badJSON,
                let version = try await latest(roomID).room(roomID)?.version,
                !version.enforcesCanonicalJSON
            else { throw error }
            return try content(strict: false)
        }
    }

    package func partition(of id: some ByteStringRepresentable) -> PartitionID {
        gateway.node.map.partition(of: id)
    }
}

extension Call {
    /// Creates a call without a Matrix session, for a route that authenticates its own requests.
    package init(anonymous request: HTTPRequest, _ gateway: Gateway) {
        self.init(gateway: gateway, request: request, authenticated: nil)
    }
}

extension JSONView {
    package static let emptyObject: JSONView = {
        guard let document = try? JSONDocument(parsing: Array("{}".utf8)) else {
            preconditionFailure("{} is JSON")
        }
        return document.root
    }()
}
