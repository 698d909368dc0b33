package import HTTPService
package import Homeserver

/// Registers routes together with the action that their callers must be permitted to perform.
extension Router where Value == HTTPRoute {
    /// Registers a route. Every route is added through this method. The permission table does not
    /// change while a node runs, so it is checked once, here.
    ///
    /// - Parameter asker: The weakest kind of authentication that the route accepts.
    package mutating func add(
        _ method: HTTPMethod,
        _ template: String,
        for action: AccessAction,
        by asker: Access.AccessPrincipal = .anonymous,
        _ route: HTTPRoute
    ) {
        let decision = Access.decide(asker, action)
        precondition(
            decision.outcome == .yes,
            "\(template) is open to more than its action: \(decision.reason)"
        )
        add(method, template, route)
    }
}
