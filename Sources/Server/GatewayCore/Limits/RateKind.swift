/// The kinds of rate limit. Each kind has its own token bucket per principal.
///
/// The raw values are the configuration keys (`Configuration.RateLimits`), except for the daily
/// limits and the cases that follow them.
package enum RateKind: String, Sendable, CaseIterable {
    case message, join, invite, profile, report, registration, typing, upload, download, other
    case search
    case createRoom = "create_room"
    case deviceKeys = "device_keys"
    case keyClaim = "key_claim"
    case urlPreview = "url_preview"
    case loginPerAddress = "login_per_address"
    case loginPerAccount = "login_per_account"
    case failedLogin = "failed_login"
    case unknownNetworkLogin = "stranger_login"
    case unknownToken = "unknown_token"
    case roomsPerDay, invitesPerDay
    case unknownNetworkLoginsPerDay = "strangerLoginsPerDay"
    /// The bytes that a user adds permanently to the log.
    case bytesPerDay
    /// The rate-limit rejections that are sent without a delay.
    case refused
    /// The password guesses of a network, or the admin commands of a user, that a detection
    /// throttles.
    case throttledGuess
    /// The other requests that a detection throttles.
    case throttledRequest

    /// The position in `allCases`. Every request looks up its limits, and the default
    /// implementations of `==` and `hash` would process the name each time.
    fileprivate var index: Int {
        switch self {
        case .message: 0
        case .join: 1
        case .invite: 2
        case .profile: 3
        case .report: 4
        case .registration: 5
        case .typing: 6
        case .upload: 7
        case .download: 8
        case .other: 9
        case .search: 10
        case .createRoom: 11
        case .deviceKeys: 12
        case .keyClaim: 13
        case .urlPreview: 14
        case .loginPerAddress: 15
        case .loginPerAccount: 16
        case .failedLogin: 17
        case .unknownNetworkLogin: 18
        case .unknownToken: 19
        case .roomsPerDay: 20
        case .invitesPerDay: 21
        case .unknownNetworkLoginsPerDay: 22
        case .bytesPerDay: 23
        case .refused: 24
        case .throttledGuess: 25
        case .throttledRequest: 26
        }
    }

    package static func == (left: Self, right: Self) -> Bool { left.index == right.index }
    package func hash(into hasher: inout Hasher) { hasher.combine(index) }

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
            .unknownNetworkLoginsPerDay, .throttledGuess, .throttledRequest:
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
    }

    /// A rate for every kind.
    package struct Rates: Sendable, Equatable {
        private var rates: [Rate]

        package init(_ rate: (RateKind) -> Rate) {
            precondition(
                RateKind.allCases.enumerated().allSatisfy { $0.offset == $0.element.index },
                "RateKind.index must follow the order of the cases"
            )
            rates = RateKind.allCases.map(rate)
        }

        package subscript(_ kind: RateKind) -> Rate {
            get { rates[kind.index] }
            set { rates[kind.index] = newValue }
        }

        /// For `--bench` only.
        package static let unlimited = Rates { _ in .unlimited }
    }
}
