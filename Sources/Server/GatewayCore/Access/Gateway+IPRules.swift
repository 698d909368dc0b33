package import HTTPService
package import Homeserver
import Identity
package import MatrixModel
package import Primitives
import Queries

/// Enforcement of the IP allowlists and denylists. See `Specs/Explanation/AccessControl.md`.
extension Gateway {
    /// Returns whether the IP rules allow `address`. The check uses this node's in-memory copy of
    /// the rules, so it is cheap enough for every request.
    ///
    /// - Parameter role: The caller's role, or nil if the caller is not authenticated. With nil,
    ///   only the rules for all users apply.
    package func admits(
        _ address: IPAddress,
        as role: @autoclosure () -> Role?,
        at listener: Listener
    ) -> Bool {
        let lists = ipRuleCache.lists
        return lists.isEmpty
            || lists.denyingScope(IPNetwork(address: address), as: role(), at: listener, now: time)
                == nil
    }

    /// Returns whether the IP rules allow a request before it is authenticated.
    package func admits(_ request: HTTPRequest, to endpoint: BoundEndpoint) -> Bool {
        guard let listeners = endpoint.descriptor.listeners else { return true }
        return listeners.contains { admits(request.remoteAddress, as: nil, at: $0) }
    }

    /// Rejects a request that an IP rule blocks, for routes that are not gateway endpoints.
    package func rejectBlockedAddress(_ address: IPAddress, _ responder: Responder) {
        countBlockedRequest(from: address)
        responder.respond(response(to: .addressNotAllowed), after: Self.refusalMilliseconds)
    }

    static let refusalMilliseconds = 1_000

    /// Rejects a locked or IP-blocked caller after a delay. Clients retry immediately, and repeat a
    /// sync as soon as it returns, so the delay prevents a busy loop.
    func rejectAfterDelay(
        _ error: MatrixError,
        _ endpoint: BoundEndpoint,
        _ call: Call,
        _ responder: Responder
    ) {
        if error == .addressNotAllowed {
            let user = call.authenticated?.session.userID
            countBlockedRequest(of: user, from: call.request.remoteAddress)
        }
        let requestedTimeout =
            endpoint.descriptor.isSync ? call.request.query("timeout").flatMap { Int($0) } ?? 0 : 0
        let timeoutMax = Int(settings.limits.longPollMilliseconds)
        let pause =
            endpoint.descriptor.isSync
            ? min(max(requestedTimeout, 10_000), timeoutMax) : Self.refusalMilliseconds
        responder.respond(
            endpoint.work.errorFormatter(call)?(error) ?? response(to: error),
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
    /// Checks the IP rules again, once the handler knows the caller's role or the listener that the
    /// request is for.
    ///
    /// - Parameter user: The account that the audit log names if the request is blocked.
    package func admit(
        _ role: Role?,
        of user: UserID? = nil,
        at listener: Listener = .client
    ) throws(MatrixError) {
        guard gateway.admits(request.remoteAddress, as: role, at: listener) else {
            gateway.countBlockedRequest(of: user, from: request.remoteAddress)
            throw .addressNotAllowed
        }
    }
}

extension EndpointDescriptor {
    /// Returns the listeners of which at least one must allow a request to `path`, or nil if the
    /// path is exempt from IP rules.
    static func listeners(of path: String) -> [Listener]? {
        switch path {
        // Clients need these paths to refresh their tokens. If they were blocked, a client that
        // left the allowed network would log out and lose its keys. A login at the token endpoint
        // checks the IP rules itself.
        case "/refresh", "/warbler/token", "/auth_metadata",
            "/warbler/.well-known/openid-configuration",
            "/warbler/keys", "/_matrix/client/versions", "/.well-known/matrix/client":
            nil
        // These paths only revoke access.
        case "/warbler/revoke", "/warbler/logout/{provider}": nil
        case "/warbler/device", "/warbler/console": [.admin]
        case "/warbler/logo": [.client, .admin]
        // The login in the request determines which listener applies.
        case "/warbler/login", "/warbler/provider/{provider}", "/warbler/callback/{provider}",
            "/warbler/continue", "/admin/lock/{userId}", "/admin/suspend/{userId}",
            "/admin/whois/{userId}":
            [.client, .admin]
        default: [.client]
        }
    }
}
