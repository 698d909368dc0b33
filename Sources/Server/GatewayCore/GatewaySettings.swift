package import Encryption
package import Identity
package import MatrixModel
import MatrixRules
package import Providers
package import Reading

/// Everything the gateway can be told, with its defaults.
package struct GatewaySettings: Sendable {
    package var serverName: String
    /// Told to clients by `/.well-known/matrix/client`, without a slash at the end.
    package var publicBaseURL: String?
    /// Tell clients of OAuth, where there is a public address.
    package var isOAuthTold = true
    package var defaultRoomVersion = RoomVersion.v11
    package var newRoomEncryption = NewRoomEncryption.off
    package var registration = Registration.closed
    /// Accept `?access_token=` beside the `Authorization` header.
    package var isTokenInQueryAccepted = false
    /// Whoever asks is told of public rooms, logged in or not.
    package var isDirectoryOpen = false
    /// Push gateways of one's own network may be called, also without TLS.
    package var hasGatewaysInside = false
    /// Show profiles to who is not logged in, which tells who has an account here.
    package var areProfilesPublic = false

    /// Where people have accounts that open theirs here.
    package var openIDProviders: [OpenIDProvider] = []
    /// Whose people log in with the password that they have there.
    package var directory: LDAPSettings?

    /// Whose logins need more than a password.
    package var secondFactorFor = SecondFactorFor.administrators

    package enum SecondFactorFor: String, Sendable, CaseIterable {
        case nobody, administrators, everybody
    }

    /// Tell people what happens to their accounts, in a room of the server's own.
    package var tellsPeople = true
    /// At least, between two notices of one kind to the same person.
    package var noticesApartMilliseconds: UInt64 = 3_600_000

    /// How long the access tokens of devices hold that renew them.
    package var renewedTokenMilliseconds: UInt64 = 3_600_000

    package var passwordCharactersMin = 8
    package var passwordBytesMax = 512
    package var passwordCost = PasswordCost.user
    package var passwordThreads = 2
    package var passwordWaitingMax = 64

    /// What carries calls where two people's networks let none through.
    package var relay: Relay?
    /// Where Element's calls of many meet: a LiveKit service.
    package var callsURL: String?

    /// Requests under way on the request threads, waiting ones included. Beyond: 503.
    package var requestsMax = 4_096
    package var sessionsCachedMax = 100_000
    /// How long a remembered session is believed while nothing is heard of its account.
    package var accountContact = ContactLimits()
    /// How long a command is repeated under its ID before the client is told to try again.
    package var deadlineMilliseconds: UInt64 = 10_000

    package var limits = Limits()
    /// Of all files that one user has uploaded. Partitions hold to the same (`AccountLimits`).
    package var mediaBytesPerUser: UInt64 = 10 << 30
    package var longPolls = SyncWaiter.Limits(pauseMilliseconds: 25)
    package var rates: Rates

    package init(serverName: String, rates: Rates) {
        self.serverName = serverName
        self.rates = rates
    }

    package enum Registration: Sendable, Equatable {
        case closed
        /// Whoever has the token.
        case token(String)
        case open
    }

    /// A TURN server that shares a secret with this one.
    package struct Relay: Sendable, Equatable {
        package var addresses: [String]
        package var secret: String
        /// How long somebody may use it before they ask again.
        package var seconds: Int
        package init(addresses: [String], secret: String, seconds: Int) {
            self.addresses = addresses
            self.secret = secret
            self.seconds = seconds
        }
    }

    package struct Limits: Sendable, Equatable {
        package var jsonDepth = 64
        package var bodyBytes = 1 << 20
        package var filterBodyBytes = 64 << 10
        package var accountDataBodyBytes = 64 << 10
        /// Bots send keys to all devices of a room at once.
        package var toDeviceBodyBytes = 10 << 20
        /// Of one file.
        package var uploadBytes = 100 << 20
        /// How long somebody may wait for a file that has an ID and nothing else.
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
