import Platform
package import Primitives

/// All settings of a node, with their defaults.
///
/// `ConfigurationSchema` lists the same settings with their keys and documentation, and a test
/// checks that the two agree. No setting disables encryption.
package struct Configuration: Sendable, Equatable {
    package var server = Server()
    /// The client listeners. The list is never empty after `load`.
    package var listen: [Listener] = [Listener()]
    package var branding = Branding()
    package var webClient = WebClient()
    package var permissions = Permissions()
    package var network = Network()
    package var outbound = Outbound()
    package var push = Push()
    package var email = Email()
    package var data = DataSection()
    package var keys = Keys()
    package var partitions = Partitions()
    package var cluster = Cluster()
    package var storage = Storage()
    package var login = Login()
    package var passwords = Passwords()
    package var openIDProviders: [OpenIDProvider] = []
    package var ldap = LDAP()
    package var audit = Audit()
    package var approvals = Approvals()
    package var detection = Detection()
    package var alerts = Alerts()
    package var limits = Limits()
    package var rateLimits = RateLimits()
    package var calls = Calls()
    package var media = Media()
    package var search = Search()
    package var mcp = MCP()
    package var logging = Logging()
    package var metrics = Metrics()
    package var admin = Admin()
    package var testing = Testing()
    var origins = Origins()

    package init() {}

    /// The server's identity and its policies for accounts and rooms.
    package struct Server: Sendable, Equatable {
        /// The part after the colon in user IDs. It cannot change after the data directory is
        /// initialised.
        package var name = "localhost"
        /// The URL that is advertised to clients, without a trailing slash.
        package var publicBaseURL: String?
        /// The parsed form of `publicBaseURL`.
        package var publicURL: NetworkURL? { NetworkURL(base: publicBaseURL) }
        package var defaultRoomVersion = RoomVersion.v12
        package var registration = Registration.closed
        /// Present when `registration` is `.token`.
        package var registrationToken: Secret?
        package var registrationTokenFile: String?
        package var accessTokenSeconds = 3_600
        package var refreshGraceSeconds = 86_400
        package var sessionAgeSecondsMax = 0
        package var sessionIdleSecondsMax = 0
        package var secondFactorFor = MFAPolicy.auto
        package var encryptNewRooms = NewRoomEncryption.off
        /// A JSON object.
        package var wellKnown: String?
        package var directoryWithoutLogin = false
        package var publicProfiles = false
        package var presence = true
        package var notices = true
        package var emailDigest = DigestPolicy.withoutText
        package var shutdownGraceSeconds = 20
        /// Replaces the detected value of `ProcessResources.cores`.
        package var cores: Int?
    }

    /// The content of the email digest, from the weakest to the strictest choice.
    package enum DigestPolicy: String, Sendable, CaseIterable {
        case withText = "with_text"
        case withoutText = "without_text"
        case disabled
    }

    /// The room versions that can be the default for new rooms.
    package enum RoomVersion: String, Sendable, CaseIterable {
        case v3 = "3"
        case v4 = "4"
        case v5 = "5"
        case v6 = "6"
        case v7 = "7"
        case v8 = "8"
        case v9 = "9"
        case v10 = "10"
        case v11 = "11"
        case v12 = "12"
    }

    /// The policy for registering new accounts.
    package enum Registration: String, Sendable, CaseIterable {
        case closed, token, open
    }

    /// The users who must use multi-factor authentication.
    package enum MFAPolicy: String, Sendable, CaseIterable {
        /// `administrators` if the server has a login page, and `noUsers` with a warning otherwise.
        case auto
        case noUsers = "none"
        case administrators
        case allUsers = "all"
    }

    /// The kinds of new room that are end-to-end encrypted regardless of the client's request.
    package enum NewRoomEncryption: String, Sendable, CaseIterable {
        case off, dm, `private`, all
        /// No room can become encrypted.
        case never
    }

    /// One address to accept client connections on.
    package struct Listener: Sendable, Equatable {
        package var address = "127.0.0.1"
        package var port = 8008
        package var tlsCertificateFile: String?
        package var tlsKeyFile: String?
        /// Whether plain HTTP is allowed on any address, because a trusted proxy terminates TLS.
        package var behindProxy = false

        package init() {}
        package var usesTLS: Bool { tlsCertificateFile != nil && tlsKeyFile != nil }
        package var isLoopback: Bool { IPAddress.isLoopback(host: address) }
    }

    /// The settings for reverse proxies, plain HTTP and access tokens in URLs.
    package struct Network: Sendable, Equatable {
        /// The peers whose `X-Forwarded-For` header is trusted. If the proxy is not listed, all
        /// users share its address and its limits.
        package var trustedProxies = ["127.0.0.0/8", "::1"].compactMap { IPNetwork($0) }
        package var officeNetworks: [IPNetwork] = []
        package var tokenInQuery = false
        package var httpRedirectPort: Int?
        package var acmeWebroot: String?
    }

    /// The settings for push notifications.
    package struct Push: Sendable, Equatable {
        package var allowedPrivateNetworks: [IPNetwork] = []
        package var includesContent = false
    }

    /// The location of the data directory.
    package struct DataSection: Sendable, Equatable {
        package var directory = "data"
    }

    /// The settings for the root key and key rotation.
    package struct Keys: Sendable, Equatable {
        package var provider = KeyProvider.file
        package var path = "root.key"
        package var command: [String] = []
        package var variable = "WARBLER_ROOT_KEY"
        package var requireSeparateRootKey = false
        package var rotationDays = 7
    }

    /// The source of the root key.
    package enum KeyProvider: String, Sendable, CaseIterable {
        case file, exec, env
    }

    /// The settings for data partitions.
    package struct Partitions: Sendable, Equatable {
        /// The number of data partitions. It cannot change after the data directory is initialised.
        package var count = 64
    }

    /// The settings that apply only to multi-node clusters.
    package struct Cluster: Sendable, Equatable {
        /// Nil selects a default that depends on whether the cluster spans several regions.
        package var authStalenessSecondsMax: Int?
        package var region: String?
        package var zone: String?
        package var autoFinalize = true
        package var seeds: [String] = []
        package var advertiseAddress: String?
        package var joinSecretFile: String?
        /// The first line of `joinSecretFile`.
        package var joinSecret: Secret?
    }

    /// The sizes of the database buffers and the disk space reserves.
    package struct Storage: Sendable, Equatable {
        /// The total of `CacheBudget`. Nil derives it from the available memory.
        package var cacheBudgetBytes: Int?
        /// Replaces the share of the budget for the blocks of the state store.
        package var cacheBytes: Int?
        package var logWriteBufferBytes = 64 << 20
        package var stateWriteBufferBytes = 64 << 20
        package var reserveLowBytes = 1 << 30
        package var reserveCriticalBytes = 256 << 20
    }

    /// The settings for password length and hashing.
    package struct Passwords: Sendable, Equatable {
        package var charactersMin = 8
        package var memoryBytes = 19 << 20
        package var passes = 2
        package var concurrentHashes: Int?
        package var waitingHashes = 256
    }

    /// The limits for one request, connection or user.
    package struct Limits: Sendable, Equatable {
        package var requestLineBytes = 16 << 10
        package var headerBytes = 32 << 10
        package var headerCount = 100
        package var bodyBytes = 1 << 20
        package var filterBodyBytes = 64 << 10
        package var accountDataBodyBytes = 64 << 10
        package var jsonDepth = 100
        package var headSeconds = 10
        package var bodyBytesPerSecond = 1 << 10
        package var bodyGraceSeconds = 5
        package var idleSeconds = 75
        /// Nil derives the limit from the available memory. See `connectionsMax`.
        package var connections: Int?
        package var connectionsPerAddress = 200
        package var connectionsPerTrustedAddress = 1_000_000
        package var http2Streams = 100
        package var http2ResetsPer10Seconds = 200
        package var longPollsPerDevice = 2
        package var longPollsPerUser = 60
        package var longPollSeconds = 60
        package var pageItems = 1_000
        package var invitesPerCreateRoom = 100
        package var initialStateEvents = 50
        package var devicesPerUser = SettingDefaults.devicesPerUser
        package var keysPerKeyBackup = SettingDefaults.keysPerKeyBackup
        package var pushRulesPerUser = 500
        package var filtersPerUser = SettingDefaults.filtersPerUser
        package var roomsPerUserPerDay = 50
        package var invitesPerUserPerDay = 500
        package var megabytesPerUserPerDay = 1_024
        package var unknownNetworkLoginsPerUserPerDay = 50
        package var pushGlobCharacters = 256

        /// The lowest default of `connections`.
        package static let defaultConnectionsMin = 20_000

        /// The configured connection limit, or the default one for this process.
        package var connectionsMax: Int {
            connections
                ?? max(Self.defaultConnectionsMin, ProcessResources.memoryBytes / (64 << 10))
        }
    }

    /// The external servers for voice and video calls.
    package struct Calls: Sendable, Equatable {
        package var turnURIs: [String] = []
        package var turnSecret: Secret?
        package var turnSecretFile: String?
        package var turnCredentialSeconds = 86_400
        package var livekitServiceURL: String?
    }

    /// The limits and retention for uploaded files.
    package struct Media: Sendable, Equatable {
        package var uploadBytes = 100 << 20
        package var bytesPerUser = SettingDefaults.mediaBytesPerUser
        package var bytes = 1 << 40
        package var keepDays = 0
        package var hasURLPreviews = false
        package var previewLanguages = "en"
        package var previewBlockedNetworks: [IPNetwork] = []
    }

    /// The settings for the diagnostic log.
    package struct Logging: Sendable, Equatable {
        package var format = LogFormat.text
        package var level = LogLevel.info
        package var file: String?
        package var hasAccessLog = false
        package var accessFile: String?
        package var syslogHost: String?
        package var syslogPort = 6_514
        package var syslogAuthorityFile: String?
        package var syslogIdentityFile: String?
    }

    /// The output format of the diagnostic log.
    package enum LogFormat: String, Sendable, CaseIterable {
        case text, json
    }

    /// The minimum severity of logged messages.
    package enum LogLevel: String, Sendable, CaseIterable {
        case trace, debug, info, notice, warning, error, critical
    }

    /// The settings for the metrics endpoint.
    package struct Metrics: Sendable, Equatable {
        package var serve = MetricsAudience.loopback
        package var listen: String?
    }

    /// The clients that may read the metrics endpoint.
    package enum MetricsAudience: String, Sendable, CaseIterable {
        case off, loopback, everyone
    }

    /// The settings for the admin socket.
    package struct Admin: Sendable, Equatable {
        /// The socket for the `warbler` CLI. Nil means `admin.sock` in the data directory.
        package var socketPath: String?
    }

    /// The effective path of the admin socket.
    package var adminSocketPath: String { admin.socketPath ?? data.directory + "/admin.sock" }

    /// Lifts the rate limits and the limits on connections, long polls and per-user quotas. For
    /// `--bench` only.
    package mutating func liftLimitsForBench() {
        rateLimits.lift()
        // A benchmark logs in thousands of times and needs no security notices.
        server.notices = false
        limits.connections = 1_000_000
        limits.connectionsPerAddress = 1_000_000
        limits.longPollsPerDevice = 1_000_000
        limits.longPollsPerUser = 1_000_000
        limits.devicesPerUser = 1_000_000
        limits.roomsPerUserPerDay = 1_000_000
        limits.invitesPerUserPerDay = 1_000_000
        limits.megabytesPerUserPerDay = 1_000_000
        limits.unknownNetworkLoginsPerUserPerDay = 1_000_000
        limits.invitesPerCreateRoom = 1_000_000
    }
}

/// A string that is masked when printed, interpolated or dumped, so that it cannot reach a log.
package struct Secret: Sendable, Equatable, CustomStringConvertible, CustomReflectable {
    /// Whether settings show their secrets, for example while a configuration file is written.
    @TaskLocal static var isRevealed = false
    private let text: String
    package init(_ text: String) { self.text = text }
    /// The secret text. The caller must keep it out of logs and messages.
    package var revealed: String { text }
    package var description: String { "[hidden]" }
    package var customMirror: Mirror { Mirror(self, children: []) }
}
