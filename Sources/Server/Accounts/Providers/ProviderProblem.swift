package import Providers

/// What a person is told when nothing came of it.
package enum ProviderProblem: String, Sendable {
    case unavailable, refused, declined
    case taken, unknown, linked

    package init(_ failure: OpenIDFailure) {
        switch failure {
        case .unavailable: self = .unavailable
        case .refused: self = .refused
        case .declined: self = .declined
        }
    }

    package init(_ problem: ForeignProblem) {
        switch problem {
        case .taken: self = .taken
        case .unknown: self = .unknown
        case .linked: self = .linked
        }
    }
}
