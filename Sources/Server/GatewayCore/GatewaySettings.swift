package import Egress
package import Encryption
package import Identity
package import MatrixModel
import MatrixRules
package import Primitives
package import Providers
package import Queries

/// The configuration of the gateway, with its defaults.
package struct GatewaySettings: Sendable {
    package var serverName: String
    /// The URL that `/.well-known/matrix/client` advertises, without a trailing slash.
    package var publicBaseURL: String?
    /// The name that web pages show instead of `serverName`.
    package var organisationName: String?
    package var logo = Branding.Logo.warbler
    /// Whether OAuth is advertised to clients. It also requires `publicBaseURL`.
    package var isOAuthAdvertised = true
    /// Whether users can connect AI agents. It also requires OAuth.
    package var isMCPEnabled = false
    package var defaultRoomVersion = RoomVersion.v11
    package var newRoomEncryption = NewRoomEncryption.off
    package var registration = Registration.closed
    /// Whether `?access_token=` is accepted in addition to the `Authorization` header.
    package var isTokenInQueryAccepted = false
    /// Whether the public room directory can be read without logging in.
    package var isDirectoryOpen = false
    /// Whether push gateways on a private network may be contacted, including without TLS.
    package var allowsPrivatePushGateways = false
    /// The proxy and the allowlist for outbound requests.
    package var outbound = EgressPolicy()
    /// Whether profiles can be read without logging in, which reveals which accounts exist.
    package var areProfilesPublic = false

    /// The OIDC providers with which users can log in.
    package var openIDProviders: [OpenIDProvider] = []
    /// The LDAP server whose users can log in with their LDAP password.
    package var ldap: LDAPSettings?
    package var login = LoginPolicy()

    /// The users who must use a second factor to log in.
    package var secondFactorFor = SecondFactorFor.administrators

    /// The groups of users for which a second factor can be required.
    package enum SecondFactorFor: String, Sendable, CaseIterable {
        case noUsers = "nobody"
        case administrators
        case allUsers = "everybody"
    }

    /// Whether an administrator must approve the erasure that a user asks for.
    package var selfErasureNeedsApproval = true
    /// Whether a requester without an eligible approver may approve the request after a delay.
    package var allowsSelfApproval = true
    /// The localparts of the accounts that the role `support` cannot change.
    package var protectedUsers: Set<ByteString> = []

    /// Whether users receive server notices about security events on their accounts.
    package var sendsServerNotices = true
    /// The minimum interval between two notices of the same kind to one user.
    package var noticeIntervalMilliseconds: UInt64 = 3_600_000

    /// The lifetime of the access tokens of devices that use refresh tokens.
    package var accessTokenLifetimeMilliseconds: UInt64 = 3_600_000
    /// The time for which the previous refresh token stays valid, and for which two clients may
    /// refresh one login in parallel.
    package var refreshGraceMilliseconds: UInt64 = 86_400_000

    package var passwordCharactersMin = 8
    package static let passwordBytesMax = 512
    package var passwordCost = PasswordCost.user
    package var passwordThreads = 2
    package var passwordWaitingMax = 64

    /// The TURN server that relays calls when two clients cannot connect directly.
    package var turnServer: TURNServer?
    /// The URL of the LiveKit service that Element uses for group calls.
    package var callsURL: String?

    /// The maximum number of requests on the request threads, including waiting ones. Further
    /// requests receive status 503.
    package var requestsMax = 4_096
    package var sessionsCachedMax = 100_000
    /// The time for which a cached session is trusted without contact with its account's partition.
    package var accountContact = TokenFreshnessLimits()
    /// The time for which a command is retried under its ID before the client receives an error.
    package var deadlineMilliseconds: UInt64 = 10_000

    package var limits = Limits()
    /// The maximum total size of one user's uploads. Partitions enforce the same limit
    /// (`AccountLimits`).
    package var mediaBytesPerUser: UInt64 = 10 << 30
    package var longPolls = SyncWaiter.Limits(pauseMilliseconds: 25)
    package var rates: Rates

    package init(serverName: String, rates: Rates) {
        self.serverName = serverName
        self.rates = rates
    }

    /// The policy for self-service registration.
    package enum Registration: Sendable, Equatable {
        case closed
        /// Registration requires this token.
        case token(String)
        case open
    }

    /// A TURN server that shares a secret with this server.
    package struct TURNServer: Sendable, Equatable {
        package var addresses: [String]
        package var secret: String
        /// The lifetime of the TURN credentials that clients receive.
        package var seconds: Int
        package init(addresses: [String], secret: String, seconds: Int) {
            self.addresses = addresses
            self.secret = secret
            self.seconds = seconds
        }
    }

    /// The size and time limits of requests.
    package struct Limits: Sendable, Equatable {
        package var jsonDepth = 64
        package var bodyBytes = 1 << 20
        package var filterBodyBytes = 64 << 10
        package var accountDataBodyBytes = 64 << 10
        /// This limit is high because bots send keys to all devices of a room in one request.
        package var toDeviceBodyBytes = 10 << 20
        /// The maximum size of one uploaded file.
        package var uploadBytes = 100 << 20
        /// The maximum time that a download waits for a file whose ID exists but whose content has
        /// not been uploaded.
        package var uploadWaitMilliseconds: UInt64 = 60_000
        package var invitesPerCreateRoom = 100
        package var initialStateEvents = 50
        package var longPollMilliseconds: UInt64 = 60_000
        package var typingMilliseconds: UInt64 = 120_000
        package var displayNameBytes = 256
        package var avatarURLBytes = 1_000
        package var pushRules = PushRules.ownRulesMax
        package var pushPatternCharacters = Glob.lengthMax
        package init() {}
    }
}
