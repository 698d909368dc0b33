package import HTTPService
package import Homeserver

extension Router where Value == HTTPRoute {
    /// The one way in which a route comes to be served. The table does not change while a node runs, so it is asked here,
    /// once.
    /// - Parameter asker: the least that the route makes sure of.
    package mutating func add(
        _ method: HTTPMethod,
        _ template: String,
        for action: AccessAction,
        by asker: Access.Asker = .stranger,
        _ route: HTTPRoute
    ) {
        let verdict = Access.decide(asker, action)
        precondition(
            verdict.answer == .yes,
            "\(template) is open to more than its action: \(verdict.reason)"
        )
        add(method, template, route)
    }
}
