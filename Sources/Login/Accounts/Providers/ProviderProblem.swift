package import IdentityProviders

/// The reason that is shown to a user when a login through an external provider fails.
package enum ProviderProblem: String, Sendable {
    case unavailable, refused, declined
    case taken, unknown, linked, tooManyLinks, unknownRegion

    package init(_ failure: OpenIDFailure) {
        switch failure {
        case .unavailable: self = .unavailable
        case .refused: self = .refused
        case .declined: self = .declined
        }
    }

    package init(_ problem: ExternalIdentityError) {
        switch problem {
        case .taken: self = .taken
        case .unknown: self = .unknown
        case .linked: self = .linked
        case .unknownRegion: self = .unknownRegion
        }
    }
}
