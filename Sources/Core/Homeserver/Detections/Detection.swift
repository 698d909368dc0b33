import Primitives

/// A kind of attack that the server detects.
package enum DetectionKind: UInt8, CaseIterable, Sendable {
    case passwordGuessing = 1
    case passwordSpraying = 2
    case sharedSession = 3
    case bulkReading = 4
    case spam = 5
    case privilegedAction = 6

    /// The name in the configuration, the CLI and the audit log.
    package var name: String {
        switch self {
        case .passwordGuessing: "password_guessing"
        case .passwordSpraying: "password_spraying"
        case .sharedSession: "shared_session"
        case .bulkReading: "bulk_reading"
        case .spam: "spam"
        case .privilegedAction: "privileged_action"
        }
    }
}

/// The action that the server takes on a detection. Every response includes an alert.
package enum DetectionResponse: UInt8, CaseIterable, Sendable {
    case alert = 1
    case throttle = 2
    case signOut = 3
    case lock = 4

    /// The name in the configuration, the CLI and the audit log.
    package var name: String {
        switch self {
        case .alert: "alert"
        case .throttle: "throttle"
        case .signOut: "sign_out"
        case .lock: "lock"
        }
    }
}

extension Detection {
    /// The time for which a detection stays open after its latest evidence.
    package static let openMilliseconds: UInt64 = 3_600_000
}

extension Detection.Subject {
    /// The part of the subject that the attacker controls: the network for attacks on
    /// passwords, and otherwise the account.
    package var origin: Self {
        kind == .passwordGuessing && network != nil || kind == .passwordSpraying
            ? Self(kind, network: network) : Self(kind, userID: userID)
    }

    /// The network as an IPv4 address, or as an IPv6 prefix in CIDR notation.
    package var networkText: String? { network.map { $0.isIPv4 ? "\($0)" : "\($0)/48" } }
}
