import Accounts
import GatewayCore
package import HTTPService
import Homeserver
import Localization

extension ConsoleServer {
    /// Adds the page that a node serves until it is ready, which it never becomes without a quorum.
    package static func addStartupPage(
        to router: inout Router<HTTPRoute>,
        lacksQuorum: @escaping @Sendable () -> Bool
    ) {
        let route = HTTPRoute(handle: { request, responder in
            let outage: Outage = lacksQuorum() ? .noQuorum : .starting
            responder.respond(outage.response(in: PageLanguage(request), branding: nil))
        })
        for template in templates { router.add(.get, template, for: .discover, route) }
    }
}
