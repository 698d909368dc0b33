import Configuration
package import Credentials
import Encryption
package import HTTPService
import Homeserver
package import MatrixModel
package import Primitives
import Projections
package import Queries

/// The context of one HTTP request to an endpoint: the request, its authenticated session and the
/// gateway.
package struct Call: Sendable {
    package let gateway: Gateway
    package let request: HTTPRequest
    let endpoint: BoundEndpoint
    /// The caller's session. Nil only for endpoints that do not require a Matrix token.
    package internal(set) var authenticated: Authenticated?
    /// The caller, if the request has a valid credential that is not a Matrix token.
    var holder: CredentialHolder?
    /// Whether the caller's account is locked or suspended.
    var restrictions = Restrictions(isLocked: false, isSuspended: false)
    /// The consistency of `latest` and of the reads that are based on it.
    package internal(set) var consistency = ReadConsistency.linearizable

    /// The session and token of an authenticated caller. It is a class because admission reads it
    /// many times, and each read of such a large struct would copy it.
    package final class Authenticated: Sendable {
        package let session: Session
        package let mac: TokenMAC
        /// The application service, if the token is its `as_token`.
        package let appService: Integration?

        init(session: Session, mac: TokenMAC, appService: Integration? = nil) {
            self.session = session
            self.mac = mac
            self.appService = appService
        }
    }

    /// The settings, which are borrowed because a getter would copy all of them to return one.
    package var settings: GatewaySettings { _read { yield gateway.settings } }
    package var time: WallTime { gateway.time }

    /// The caller's session. Use it only in endpoints that require authentication.
    package var session: Session {
        guard let authenticated else {
            preconditionFailure("an unauthenticated endpoint requested its caller")
        }
        return authenticated.session
    }

    package var user: UserID { session.userID }

    // MARK: Path

    /// Returns the path parameter `name`, which must appear in the route's template.
    package func path(_ name: String) -> String {
        guard let value = request.parameters[name] else {
            preconditionFailure("the route has no path parameter \(name)")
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

    /// Returns the user ID in the path, which must be the caller's own.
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

    /// Returns an integer query parameter, or nil if it is absent.
    package func number(_ name: String, from least: Int = 0) throws(MatrixError) -> Int? {
        try queryNumber(request.query(name), name, from: least)
    }

    // MARK: Body

    /// Parses the body, which must be a JSON object.
    ///
    /// - Parameter bytesMax: The size limit, for endpoints that accept more than the default.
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

    /// Parses the body, and treats an empty body as an empty object.
    package func optionalBody() throws(MatrixError) -> JSONView {
        guard !request.body.isEmpty else { return .emptyObject }
        return try body()
    }

    package typealias Content = (view: JSONView, bytes: [UInt8])

    /// Parses the body as event content and encodes it as canonical JSON.
    package func content() throws(MatrixError) -> Content {
        let view = try body()
        return (view, try view.canonicalContent())
    }

    /// Encodes `view` as the content of an event in `roomID`. Old room versions allow numbers that
    /// canonical JSON forbids, so the room's version is read only if strict encoding fails.
    package func content(_ view: JSONView, in roomID: RoomID) async throws -> Content {
        do throws(MatrixError) {
            return (view, try view.canonicalContent())
        } catch {
            guard error.code == .badJSON,
                let version = try await latest(roomID).room(roomID)?.version,
                !version.enforcesCanonicalJSON
            else { throw error }
            return (view, try view.canonicalContent(strict: false))
        }
    }

    package func partition(of id: some ByteStringRepresentable) -> PartitionID {
        gateway.node.partition(of: id)
    }
}

extension JSONView {
    package static let emptyObject: JSONView = {
        guard let document = try? JSONDocument(parsing: Array("{}".utf8)) else {
            preconditionFailure("cannot parse the empty JSON object")
        }
        return document.root
    }()
}
