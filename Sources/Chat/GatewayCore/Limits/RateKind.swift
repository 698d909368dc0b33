import HTTPService
import Primitives

/// The kinds of rate limit. Each kind has its own token bucket per principal.
package enum RateKind: Int, Sendable, CaseIterable {
    case message, join, invite, profile, report, registration, typing, upload, download, other
    case search, createRoom, deviceKeys, keyClaim, urlPreview
    case loginPerAddress, loginPerAccount, failedLogin, unknownNetworkLogin, unknownToken
    case roomsPerDay, invitesPerDay, unknownNetworkLoginsPerDay
    /// The bytes that a user adds permanently to the log.
    case bytesPerDay
    /// The rate-limit rejections that are sent without a delay.
    case refused
    /// The password guesses of a network, or the admin commands of a user, that a detection
    /// throttles.
    case throttledGuess
    /// The other requests that a detection throttles.
    case throttledRequest
    /// The claims of the last one-time keys of devices that have no fallback key.
    case reservedKeyClaim

    /// The name in metrics and peer messages. It is also the key in `Configuration.RateLimits`,
    /// except for the daily limits and the cases that follow them.
    package var name: String {
        switch self {
        case .message: "message"
        case .join: "join"
        case .invite: "invite"
        case .profile: "profile"
        case .report: "report"
        case .registration: "registration"
        case .typing: "typing"
        case .upload: "upload"
        case .download: "download"
        case .other: "other"
        case .search: "search"
        case .createRoom: "create_room"
        case .deviceKeys: "device_keys"
        case .keyClaim: "key_claim"
        case .urlPreview: "url_preview"
        case .loginPerAddress: "login_per_address"
        case .loginPerAccount: "login_per_account"
        case .failedLogin: "failed_login"
        case .unknownNetworkLogin: "stranger_login"
        case .unknownToken: "unknown_token"
        case .roomsPerDay: "roomsPerDay"
        case .invitesPerDay: "invitesPerDay"
        case .unknownNetworkLoginsPerDay: "strangerLoginsPerDay"
        case .bytesPerDay: "bytesPerDay"
        case .refused: "refused"
        case .throttledGuess: "throttledGuess"
        case .throttledRequest: "throttledRequest"
        case .reservedKeyClaim: "reservedKeyClaim"
        }
    }

    /// Returns whether an address of the given kind has a larger limit. Only an administrator can
    /// raise the limits on guessing passwords and on creating accounts.
    func isRaised(for address: AddressKind) -> Bool {
        switch self {
        case .other, .refused, .unknownToken: address != .ordinary
        case .loginPerAddress, .registration, .throttledGuess: address == .office
        default: false
        }
    }

    /// The kinds that nodes report to each other, by name.
    static let clusterWide = Dictionary(
        uniqueKeysWithValues: allCases.filter(\.isClusterWide).map { (ByteString($0.name), $0) }
    )

    /// Whether the limit applies to all nodes together, as limits on guessing and on infrequent
    /// actions do. The other limits only stop one client from monopolising the node that it is
    /// connected to.
    var isClusterWide: Bool { broadcastThreshold != nil }

    /// The usage that accumulates before it is sent to the other nodes, or nil for a limit that is
    /// local to the node.
    var broadcastThreshold: Double? {
        switch self {
        case .registration, .loginPerAddress, .loginPerAccount, .failedLogin, .unknownNetworkLogin,
            .createRoom, .report, .keyClaim, .roomsPerDay, .invitesPerDay,
            .unknownNetworkLoginsPerDay, .throttledGuess, .throttledRequest, .reservedKeyClaim:
            1
        case .bytesPerDay: 1_048_576
        case .message, .join, .invite, .profile, .deviceKeys, .typing, .upload, .download,
            .search, .unknownToken, .urlPreview, .other, .refused:
            nil
        }
    }
}

extension GatewaySettings {
    /// A token bucket: `burst` requests at once, refilled at `perSecond`.
    package struct Rate: Sendable, Hashable {
        package var perSecond: Double
        package var burst: Double
        package init(perSecond: Double, burst: Double) {
            self.perSecond = perSecond
            self.burst = burst
        }

        /// Creates a rate of `count` per day, all of which may be used at once.
        package init(perDay count: Int) {
            self.init(perSecond: Double(count) / 86_400, burst: Double(count))
        }

        /// For `--bench` only.
        package static let unlimited = Rate(perSecond: 1e9, burst: 1e9)
        package var isUnlimited: Bool { perSecond >= 1e9 }

        func multiplied(by factor: Double) -> Rate {
            Rate(perSecond: perSecond * factor, burst: burst * factor)
        }
    }

    /// A rate for every kind.
    package struct Rates: Sendable, Equatable {
        private var rates: [Rate]

        package init(_ rate: (RateKind) -> Rate) {
            rates = RateKind.allCases.map(rate)
        }

        package subscript(_ kind: RateKind) -> Rate {
            get { rates[kind.rawValue] }
            set { rates[kind.rawValue] = newValue }
        }

        /// For `--bench` only.
        package static let unlimited = Rates { _ in .unlimited }
    }
}
