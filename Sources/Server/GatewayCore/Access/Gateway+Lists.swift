package import HTTPService
package import Homeserver
import Identity
package import MatrixModel
package import Primitives
import Reading

/// From where who may come (`Specs/Explanation/AccessControl.md`).
extension Gateway {
    /// From memory, as this node has the lists: cheap enough for every request.
    /// - Parameter role: nil for who is not known; then only everybody's lists count.
    package func admits(
        _ address: IPAddress,
        as role: @autoclosure () -> Role?,
        at listener: Listener
    ) -> Bool {
        let lists = listBook.lists
        return lists.isEmpty
            || lists.refusing(IPNetwork(address: address), as: role(), at: listener, now: time)
                == nil
    }

    /// Before anybody has said who they are.
    package func admits(_ request: HTTPRequest, to endpoint: BoundEndpoint) -> Bool {
        guard let listeners = endpoint.descriptor.listeners else { return true }
        return listeners.contains { admits(request.remoteAddress, as: nil, at: $0) }
    }

    /// Says that a list keeps somebody out, where no endpoint does.
    package func turnAway(_ responder: Responder) {
        responder.respond(response(to: .notFromHere), after: Self.refusalMilliseconds)
    }

    static let refusalMilliseconds = 1_000

    /// Somebody who is locked, or kept out by a list, learns it late: clients ask again at once, and a sync as soon as it
    /// is answered.
    func refuseLate(
        _ error: MatrixError,
        _ endpoint: BoundEndpoint,
        _ call: Call,
        _ responder: Responder
    ) {
        let asked =
            endpoint.descriptor.isSync ? call.request.query("timeout").flatMap { Int($0) } ?? 0 : 0
        let most = Int(settings.limits.longPollMilliseconds)
        let pause =
            endpoint.descriptor.isSync ? min(max(asked, 10_000), most) : Self.refusalMilliseconds
        responder.respond(
            endpoint.work.explanation(call)?(error) ?? response(to: error),
            after: pause
        )
    }
}

extension Responder {
    package func respond(_ response: HTTPResponse, after milliseconds: Int) {
        onDeadline(afterMilliseconds: milliseconds) { self.respond(response) }
    }
}

extension Call {
    /// For who has shown on the way who they are, or what they come for.
    package func admit(_ role: Role?, at listener: Listener = .client) throws(MatrixError) {
        guard gateway.admits(request.remoteAddress, as: role, at: listener) else {
            throw .notFromHere
        }
    }
}

extension EndpointDescriptor {
    /// One of them has to let a request to this path in; nil where no list is asked.
    static func listeners(of path: String) -> [Listener]? {
        switch path {
        // What clients need to renew their tokens: refused, they would log out and lose their keys on the way home. A
        // login at the token endpoint asks the lists by itself.
        case "/refresh", "/warbler/token", "/auth_metadata",
            "/warbler/.well-known/openid-configuration",
            "/warbler/keys", "/_matrix/client/versions", "/.well-known/matrix/client":
            nil
        // These only take access away.
        case "/warbler/revoke", "/warbler/logout/{provider}": nil
        case "/warbler/device": [.admin]
        // The login that they carry says which.
        case "/warbler/login", "/warbler/provider/{provider}", "/warbler/callback/{provider}",
            "/warbler/continue":
            [.client, .admin]
        default: [.client]
        }
    }
}
