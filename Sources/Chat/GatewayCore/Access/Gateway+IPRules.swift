import Credentials
package import HTTPService
package import Homeserver
package import MatrixModel
import Platform
package import Primitives
import Queries

/// Enforcement of the IP allowlists and denylists. See
/// `Specs/Compliance/Security.md#restrict-ip-addresses`.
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
    func admits(_ request: HTTPRequest, to endpoint: BoundEndpoint) -> Bool {
        let address = request.remoteAddress
        return switch endpoint.descriptor.origin {
        case .anywhere: true
        case .client: admits(address, as: nil, at: .client)
        case .admin: admits(address, as: nil, at: .admin)
        case .clientOrAdmin:
            admits(address, as: nil, at: .client) || admits(address, as: nil, at: .admin)
        }
    }

    /// Rejects a request that an IP rule blocks, for routes that are not gateway endpoints.
    package func rejectBlockedAddress(_ address: IPAddress, _ responder: Responder) {
        countBlockedRequest(from: address)
        responder.respond(response(to: .addressNotAllowed), after: Self.refusalMilliseconds)
    }

    static let refusalMilliseconds = 1_000
}

extension Responder {
    package func respond(_ response: HTTPResponse, after milliseconds: Int) {
        trace.enter(.wait)
        onDeadline(afterMilliseconds: milliseconds) { self.respond(response) }
    }
}

extension Call {
    /// Checks the IP rules again, once the handler knows the caller's role or the listener that the
    /// request is for.
    ///
    /// - Parameter user: The account that the audit log names if the request is blocked.
    package func admit(
        _ role: @autoclosure () -> Role?,
        of user: UserID? = nil,
        at listener: Listener = .client
    ) throws(MatrixError) {
        guard gateway.admits(request.remoteAddress, as: role(), at: listener) else {
            gateway.countBlockedRequest(of: user, from: request.remoteAddress)
            throw .addressNotAllowed
        }
    }
}
