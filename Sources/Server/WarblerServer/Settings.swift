import Configuration
import Egress
import Encryption
import GatewayCore
import HTTPService
import Homeserver
import Identity
import MatrixModel
import MultiRaft
import NodeRuntime
import Partitions
import Primitives
import Providers
import PushDelivery
import Queries

// Conversions from the configuration to the settings of each module.

/// Converts the server's configuration to the settings of each component, such as the gateway, the
/// node and the HTTP server.
extension GatewaySettings {
    init(_ configuration: Configuration, isBench: Bool) {
        self.init(
            serverName: configuration.server.name,
            rates: isBench ? .unlimited : Rates(configuration)
        )
        publicBaseURL = configuration.server.publicBaseURL
        organisationName = configuration.branding.name
        logo =
            configuration.branding.logo.map { .init(bytes: $0.bytes, mediaType: $0.mediaType) }
            ?? logo
        isOAuthAdvertised = configuration.oauthDisabledReason == nil
        isMCPEnabled = configuration.mcp.isEnabled
        defaultRoomVersion =
            RoomVersion(rawValue: configuration.server.defaultRoomVersion.rawValue) ?? .v11
        openIDProviders = configuration.openIDProviders.map { OpenIDProvider($0) }
        ldap = LDAPSettings(configuration.ldap)
        login = LoginPolicy(configuration.login)
        switch configuration.server.registration {
        case .closed: registration = .closed
        case .open: registration = .open
        case .token: registration = .token(configuration.server.registrationToken?.revealed ?? "")
        }
        newRoomEncryption =
            NewRoomEncryption(rawValue: configuration.server.encryptNewRooms.rawValue) ?? .all
        isTokenInQueryAccepted = configuration.network.tokenInQuery
        isDirectoryOpen = configuration.server.directoryWithoutLogin
        areProfilesPublic = configuration.server.publicProfiles
        selfErasureNeedsApproval = configuration.approvals.selfServiceErasure
        allowsSelfApproval = configuration.approvals.selfApproval
        protectedUsers = Set(configuration.approvals.protectedUsers.map { ByteString($0) })
        sendsServerNotices = configuration.server.notices
        if let secret = configuration.calls.turnSecret, !configuration.calls.turnURIs.isEmpty {
            turnServer = TURNServer(
                addresses: configuration.calls.turnURIs,
                secret: secret.revealed,
                seconds: configuration.calls.turnCredentialSeconds
            )
        }
        callsURL = configuration.calls.livekitServiceURL
        outbound = EgressPolicy(configuration.outbound)
        allowsPrivatePushGateways = !configuration.push.allowedPrivateNetworks.isEmpty
        secondFactorFor =
            switch configuration.effectiveSecondFactorPolicy {
            case .noUsers: .noUsers
            case .administrators: .administrators
            case .allUsers, .auto: .allUsers
            }
        accessTokenLifetimeMilliseconds = UInt64(configuration.server.accessTokenSeconds) * 1_000
        refreshGraceMilliseconds = UInt64(configuration.server.refreshGraceSeconds) * 1_000
        passwordCharactersMin = configuration.passwords.charactersMin
        passwordCost = PasswordCost(
            passes: UInt32(configuration.passwords.passes),
            memoryKiB: UInt32(configuration.passwords.memoryBytes >> 10),
            lanes: 1
        )
        passwordThreads = configuration.passwords.concurrentHashes
        passwordWaitingMax = configuration.passwords.waitingHashes
        limits.bodyBytes = configuration.limits.bodyBytes
        limits.filterBodyBytes = configuration.limits.filterBodyBytes
        limits.accountDataBodyBytes = configuration.limits.accountDataBodyBytes
        precondition(
            configuration.limits.jsonDepth <= JSONLimits.acceptedDepthMax,
            "what the configuration lets in can be read again"
        )
        limits.jsonDepth = configuration.limits.jsonDepth
        limits.invitesPerCreateRoom = configuration.limits.invitesPerCreateRoom
        limits.initialStateEvents = configuration.limits.initialStateEvents
        limits.longPollMilliseconds = UInt64(configuration.limits.longPollSeconds) * 1_000
        limits.pushRules = configuration.limits.pushRulesPerUser
        limits.uploadBytes = configuration.media.uploadBytes
        mediaBytesPerUser = UInt64(configuration.media.bytesPerUser)
        limits.pushPatternCharacters = configuration.limits.pushGlobCharacters
        accountContact = TokenFreshnessLimits(configuration)
        longPolls.perDevice = configuration.limits.longPollsPerDevice
        longPolls.perUser = configuration.limits.longPollsPerUser
    }
}

extension TokenFreshnessLimits {
    init(_ configuration: Configuration) {
        self.init()
        guard let seconds = configuration.cluster.authStalenessSecondsMax else { return }
        lostMilliseconds = UInt64(seconds) * 1_000
        multiRegionLostMilliseconds = lostMilliseconds
    }
}

extension OpenIDProvider {
    init(_ provider: Configuration.OpenIDProvider) {
        self.init(
            id: provider.id,
            title: provider.title ?? provider.id,
            issuer: provider.issuer,
            clientID: provider.clientID,
            clientSecret: provider.clientSecret?.revealed ?? ""
        )
        secondFactors = provider.mfaClaimValues
        allowsPrivateAddress = provider.allowsPrivateAddress
        roles = provider.roles.compactMap { GroupRoleMapping($0) }
        createsAccounts = provider.autoCreatesUsers
        logoutEndsSessions = provider.logoutRevokesDevices
        revalidates = provider.revalidates
    }
}

extension GroupRoleMapping {
    fileprivate init?(_ text: String) {
        guard let one = Configuration.GroupRole(text) else { return nil }
        self.init(role: one.role, group: one.group)
    }
}

extension LDAPSettings {
    /// Returns nil if LDAP is not configured.
    init?(_ configuration: Configuration.LDAP) {
        guard let base = configuration.base, !configuration.servers.isEmpty else { return nil }
        self.init(
            addresses: configuration.servers.map {
                LDAPAddress(host: $0.host, port: $0.port, isTLS: $0.isTLS)
            },
            base: base
        )
        if let file = configuration.authorityFile { caFile = file }
        isPlaintext = configuration.withoutTLS
        serviceAccount = configuration.bindDN.map {
            ServiceAccount(name: $0, password: configuration.bindPassword?.revealed ?? "")
        }
        filter = configuration.filter
        nameAttribute = configuration.nameAttribute
        displayNameAttribute = configuration.displayNameAttribute
        idAttribute = configuration.idAttribute
        title = configuration.title
        roles = configuration.roles.compactMap { GroupRoleMapping($0) }
    }
}

extension PushService.Settings {
    init(_ configuration: Configuration) {
        self.init()
        includesContent = configuration.push.includesContent
    }
}

extension EgressPolicy {
    init(_ outbound: Configuration.Outbound) {
        self.init()
        let credentials = outbound.proxyCredentials?.revealed
        proxy = outbound.proxyAddress.map { Proxy(host: $0, port: $1, credentials: credentials) }
        directHosts = outbound.noProxy
        allowedHosts = outbound.allowedHosts
    }
}

extension EgressClient.Settings {
    init(_ configuration: Configuration) {
        self.init()
        policy = EgressPolicy(configuration.outbound)
        let inside = configuration.push.allowedPrivateNetworks
        isAllowedPrivateAddress = { address in inside.contains { $0.contains(address) } }
    }
}

extension ReadSettings {
    init(_ configuration: Configuration, timelineNumber: UInt64) {
        self.init(serverName: configuration.server.name, timelineNumber: timelineNumber)
        pageEventsMax = configuration.limits.pageItems
        publicRoomsMax = min(publicRoomsMax, configuration.limits.pageItems)
        storageCacheBytes = configuration.storage.cacheBytes
        searchLanguages = configuration.search.languages
        searchWorkMax = configuration.testing.searchWorkLimit
    }
}

extension NodeSettings {
    init(_ configuration: Configuration) {
        let server = configuration.server
        self.init(serverName: server.name, partitions: configuration.partitions.count)
        accounts.requiresEncryption = server.encryptNewRooms != .off
        accounts.encryptsPrivateRooms = accounts.requiresEncryption && server.encryptNewRooms != .dm
        accounts.sessionLifetime.ageMilliseconds = UInt64(server.sessionAgeSecondsMax) * 1_000
        accounts.sessionLifetime.idleMilliseconds = UInt64(server.sessionIdleSecondsMax) * 1_000
        accounts.devices = configuration.limits.devicesPerUser
        accounts.filters = configuration.limits.filtersPerUser
        accounts.mediaBytes = UInt64(configuration.media.bytesPerUser)
        scheduler.balanceTicks = UInt64(configuration.testing.balanceSeconds) * 10
        scheduler.snapshots.logBytes = configuration.testing.snapshotLogBytes
        scheduler.snapshots.intervalSeconds = configuration.testing.snapshotIntervalSeconds
        scheduler.snapshots.truncationWaitSeconds = configuration.testing.truncationWaitSeconds
        accounts.resultMilliseconds = UInt64(configuration.testing.commandResultSeconds) * 1_000
    }
}

extension GatewaySettings.Rates {
    init(_ configuration: Configuration) {
        self.init { kind in
            switch kind {
            case .roomsPerDay: .init(perDay: configuration.limits.roomsPerUserPerDay)
            case .throttledGuess: .init(perSecond: 1.0 / 60, burst: 1)
            case .throttledRequest: .init(perSecond: 0.1, burst: 1)
            case .invitesPerDay: .init(perDay: configuration.limits.invitesPerUserPerDay)
            case .bytesPerDay: .init(perDay: configuration.limits.megabytesPerUserPerDay << 20)
            case .unknownNetworkLoginsPerDay:
                .init(perDay: configuration.limits.unknownNetworkLoginsPerUserPerDay)
            // The name is sent between nodes, so it differs from the name of the setting.
            case .unknownNetworkLogin: .init(configuration.rateLimits["unknown_network_login"])
            case .refused: .init(perSecond: 5, burst: 20)
            default: .init(configuration.rateLimits[kind.name])
            }
        }
    }
}

extension GatewaySettings.Rate {
    init(_ rate: Configuration.Rate) {
        self.init(perSecond: rate.perSecond, burst: Double(rate.burst))
    }
}

extension HTTPSettings {
    init(_ configuration: Configuration) {
        self.init()
        let limits = configuration.limits
        requestLineBytesMax = limits.requestLineBytes
        headerBytesMax = limits.headerBytes
        headerCountMax = limits.headerCount
        bodyBytesMax = limits.bodyBytes
        bodyBytesPerAddressMax = max(bodyBytesPerAddressMax, 4 * limits.bodyBytes)
        headTimeoutMilliseconds = limits.headSeconds * 1_000
        bodyBytesPerSecondMin = limits.bodyBytesPerSecond
        bodyGraceMilliseconds = limits.bodyGraceSeconds * 1_000
        idleTimeoutMilliseconds = limits.idleSeconds * 1_000
        connectionsMax = limits.connections
        connectionsPerAddressMax = limits.connectionsPerAddress
        connectionsPerTrustedAddressMax = limits.connectionsPerTrustedAddress
        streamsMax = limits.http2Streams
        streamResetsMax = limits.http2ResetsPer10Seconds
        if configuration.server.publicBaseURL?.hasPrefix("https://") == true {
            commonHeaders.append(HTTPHeader("Strict-Transport-Security", "max-age=31536000"))
        }
        trustedProxies = configuration.network.trustedProxies
    }
}
