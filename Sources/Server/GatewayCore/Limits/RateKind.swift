/// What a request costs, by kind: each kind has its own bucket per principal. The names are those of
/// the configuration (`Configuration.RateLimits`), but for the last five: four go by the day.
package enum RateKind: String, Sendable, CaseIterable {
    case message, join, invite, profile, report, registration, typing, upload, download, other
    case createRoom = "create_room"
    case deviceKeys = "device_keys"
    case loginPerAddress = "login_per_address"
    case loginPerAccount = "login_per_account"
    case failedLogin = "failed_login"
    case strangerLogin = "stranger_login"
    case unknownToken = "unknown_token"
    case roomsPerDay, invitesPerDay, strangerLoginsPerDay
    /// Bytes that somebody has recorded, in the log, for good.
    case bytesPerDay
    /// Refusals for asking too often, that are answered at once.
    case refused

    /// Whether it holds for all nodes together: guesses, and what people are to do only so often. The others keep
    /// one client from using up the time of the node that it talks to.
    var isForCluster: Bool { toldAfter != nil }

    /// How much is used up before the other nodes are told; nil where they are not.
    var toldAfter: Double? {
        switch self {
        case .registration, .loginPerAddress, .loginPerAccount, .failedLogin, .strangerLogin,
            .createRoom, .report, .roomsPerDay, .invitesPerDay, .strangerLoginsPerDay:
            1
        case .bytesPerDay: 1_048_576
        case .message, .join, .invite, .profile, .deviceKeys, .typing, .upload, .download,
            .unknownToken, .other, .refused:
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

        /// So many in a day, all at once if need be.
        package init(perDay count: Int) {
            self.init(perSecond: Double(count) / 86_400, burst: Double(count))
        }

        /// For `--bench` only.
        package static let lifted = Rate(perSecond: 1e9, burst: 1e9)
        package var isLifted: Bool { perSecond >= 1e9 }
    }

    /// A rate for every kind.
    package struct Rates: Sendable, Equatable {
        private var rates: [RateKind: Rate]

        package init(_ rate: (RateKind) -> Rate) {
            rates = Dictionary(uniqueKeysWithValues: RateKind.allCases.map { ($0, rate($0)) })
        }

        package subscript(_ kind: RateKind) -> Rate {
            get {
                guard let rate = rates[kind] else {
                    preconditionFailure("every kind has a rate")
                }
                return rate
            }
            set { rates[kind] = newValue }
        }

        /// For `--bench` only.
        package static let lifted = Rates { _ in .lifted }
    }
}
