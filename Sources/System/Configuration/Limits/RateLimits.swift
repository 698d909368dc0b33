/// The types of the rate limit settings.
extension Configuration {
    /// A token bucket: `burst` requests at once, refilled at `perSecond`.
    package struct Rate: Sendable, Equatable {
        package var perSecond: Double
        package var burst: Int
        package init(perSecond: Double, burst: Int) {
            self.perSecond = perSecond
            self.burst = burst
        }
    }
}

extension Configuration.RateLimits {
    struct Kind: Sendable {
        let name: String
        let rate: Configuration.Rate
        let documentation: String

        init(_ name: String, _ perSecond: Double, burst: Int, _ documentation: String) {
            self.name = name
            rate = Configuration.Rate(perSecond: perSecond, burst: burst)
            self.documentation = documentation
        }
    }

    static let kinds = [
        Kind(
            "message",
            20,
            burst: 100,
            "Sending messages, redactions and state events."
        ),
        Kind(
            "join",
            1,
            burst: 20,
            "Joining rooms."
        ),
        Kind(
            "invite",
            1,
            burst: 30,
            "Inviting users to rooms."
        ),
        Kind(
            "create_room",
            0.2,
            burst: 10,
            "Creating rooms."
        ),
        Kind(
            "profile",
            0.2,
            burst: 10,
            """
            Changing the display name or avatar. Each change creates an event in every room
            that the user has joined.
            """
        ),
        Kind(
            "device_keys",
            0.2,
            burst: 30,
            """
            Publishing changed end-to-end encryption keys for the user's devices. Each change
            is announced to every room that the user has joined.
            """
        ),
        Kind(
            "key_claim",
            0.001,
            burst: 10,
            """
            Requests that claim one-time keys, per combination of claiming user and key owner.
            All users who share no room with the owner have twice this limit together.
            Above the limit, the server returns fallback keys instead.
            """
        ),
        Kind(
            "report",
            0.01,
            burst: 30,
            "Reporting content to the moderators of the server."
        ),
        Kind(
            "registration",
            0.2,
            burst: 5,
            "Registering accounts, per client address."
        ),
        Kind(
            "login_per_address",
            1,
            burst: 20,
            """
            Login attempts, invalid account links and registration steps, per client address.
            A login counts against the address while it is in progress. A successful login
            then counts against its user instead.
            """
        ),
        Kind(
            "login_per_account",
            0.2,
            burst: 10,
            """
            Login attempts, per combination of account and client address. The same values
            separately limit token refreshes, per account.
            """
        ),
        Kind(
            "failed_login",
            0.1,
            burst: 10,
            "Failed logins, per combination of account and client address."
        ),
        Kind(
            "unknown_network_login",
            0.02,
            burst: 10,
            """
            Failed logins for one account, summed over all unknown networks, as defined for
            `limits.unknown_network_logins_per_user_per_day`.
            """
        ),
        Kind(
            "unknown_token",
            5,
            burst: 100,
            """
            Requests with an invalid access token, per client address. A token that the node
            stores never counts, even after a restart.
            """
        ),
        Kind(
            "typing",
            1,
            burst: 20,
            "Sending typing notifications."
        ),
        Kind(
            "upload",
            2,
            burst: 50,
            "Uploading media."
        ),
        Kind(
            "download",
            50,
            burst: 1_000,
            "Downloading media, including thumbnails and avatars."
        ),
        Kind(
            "search",
            1,
            burst: 20,
            "Searching messages. Each page of results is one request."
        ),
        Kind(
            "url_preview",
            2,
            burst: 100,
            "Requesting URL previews, and downloading preview images that are not cached."
        ),
        Kind(
            "other",
            50,
            burst: 200,
            "All requests that no other rate limit covers."
        ),
    ]

    static let defaults = Dictionary(uniqueKeysWithValues: kinds.map { ($0.name, $0.rate) })

    package subscript(_ name: String) -> Configuration.Rate {
        get {
            guard let rate = rates[name] else {
                preconditionFailure("no rate limit is called \(name)")
            }
            return rate
        }
        set { rates[name] = newValue }
    }

    /// Effectively removes all rate limits. For `--bench` only.
    mutating func lift() {
        rates = rates.mapValues { _ in Configuration.Rate(perSecond: 1e9, burst: 1_000_000_000) }
    }
}
