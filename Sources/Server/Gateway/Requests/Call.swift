import Encryption
import HTTPService
import Homeserver
import Identity
import Keyspace
import MatrixModel
import Primitives
import Reading

/// One request on its way through an endpoint.
struct Call: Sendable {
    let gateway: Gateway
    let request: HTTPRequest
    /// Nil only where the endpoint takes anyone.
    let authenticated: Authenticated?

    struct Authenticated: Sendable {
        let session: Session
        let mac: TokenMAC
    }

    var settings: GatewaySettings { gateway.settings }
    var time: WallTime { gateway.time }

    /// Of endpoints that ask for a user.
    var session: Session {
        guard let authenticated else {
            preconditionFailure("an endpoint for anyone asked who its caller is")
        }
        return authenticated.session
    }

    var user: UserID { session.userID }

    // MARK: Path

    /// A place of the route's template.
    func path(_ name: String) -> String {
        guard let value = request.parameters[name] else {
            preconditionFailure("the route has no place \(name)")
        }
        return value
    }

    /// Returns a path parameter as a lookup key, without validating it.
    ///
    /// A malformed ID matches nothing, so it gets the same response as an unknown ID.
    func lookupKey<Key: ByteStringRepresentable>(_ name: String) -> Key { Key(trusted: path(name)) }

    func roomID() throws(MatrixError) -> RoomID {
        guard let roomID = RoomID(path("roomId")) else { throw .invalidParam("Invalid room ID") }
        return roomID
    }

    func deviceID() throws(MatrixError) -> DeviceID {
        try DeviceID.parse(path("deviceId"), in: "The request path")
    }

    /// The user in the path, who must be the caller.
    func ownUser() throws(MatrixError) -> UserID {
        guard UserID(path("userId")) == user else {
            throw .forbidden("You cannot access or change another user's data")
        }
        return user
    }

    func transactionID() throws(MatrixError) -> ByteString {
        let text = ByteString(path("txnId"))
        guard (1...255).contains(text.utf8.count) else {
            throw .invalidParam("A transaction ID must be 1 to 255 bytes long")
        }
        return text
    }

    // MARK: Query

    /// A number in the query; nil where there is none.
    func number(_ name: String, from least: Int = 0) throws(MatrixError) -> Int? {
        try queryNumber(request.query(name), name, from: least)
    }

    // MARK: Body

    /// The body, which must be a JSON object.
    /// - Parameter bytesMax: where the endpoint takes more than others.
    func body(bytesMax: Int? = nil) throws(MatrixError) -> JSONView {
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
    func optionalBody() throws(MatrixError) -> JSONView {
        guard !request.body.isEmpty else { return .emptyObject }
        return try body()
    }

    typealias Content = (view: JSONView, bytes: [UInt8])

    /// The body as the content of an event: canonical JSON.
    func content(strict isStrict: Bool = true) throws(MatrixError) -> Content {
        let view = try body()
        return (view, try view.canonicalContent(strict: isStrict))
    }

    /// The same for an event of this room, which may be of a version that lets any number stand. Its
    /// rows are asked only where that matters.
    func content(in roomID: RoomID) async throws -> Content {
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

    func partition(of id: some ByteStringRepresentable) -> PartitionID {
        gateway.node.map.partition(of: id)
    }
}

extension JSONView {
    static let emptyObject: JSONView = {
        guard let document = try? JSONDocument(parsing: Array("{}".utf8)) else {
            preconditionFailure("{} is JSON")
        }
        return document.root
    }()
}
