package import Media
import Configuration
package import Credentials
import Encryption
package import GatewayCore
package import IdentityProviders
import Platform
import Queries
import Synchronization

/// The state that account operations share: the password hasher, the identity providers, the keys
/// of the login flows, and the queue of server notices.
package final class AccountService: Sendable {
    package let gateway: Gateway
    package let passwords: PasswordHasher
    package let providers: OpenIDClients
    /// Nil if no LDAP server is configured.
    package let ldap: LDAPDirectory?
    package let interactive: InteractiveSessions
    package let oauth: OAuthService
    package let deviceGrant: DeviceGrant
    package let networks: NetworkHasher
    /// The number of self-service password resets that are in progress.
    let runningResets = Atomic<Int>(0)
    let sharedState: SharedRoomState
    let notices: Mutex<NoticeQueue<PendingNotice>>

    /// Starts the threads that hash passwords and call providers.
    ///
    /// - Parameter media: The uploaded files, or nil if the node stores none.
    package init(_ gateway: Gateway, media: MediaLibrary? = nil) {
        self.gateway = gateway
        sharedState = SharedRoomState(gateway: gateway, media: media)
        let (settings, node, reading) = (gateway.settings, gateway.node, gateway.reading)
        interactive = InteractiveSessions(key: node.rotatingKey)
        deviceGrant = DeviceGrant(
            key: node.rotatingKey,
            timelineNumber: reading.settings.timelineNumber
        )
        oauth = OAuthService(
            key: node.rotatingKey,
            permanentKey: node.permanentKey,
            timelineNumber: reading.settings.timelineNumber
        )
        providers = OpenIDClients(
            settings.openIDProviders,
            policy: settings.outbound,
            time: node.now
        )
        ldap = settings.ldap.map { LDAPDirectory($0) }
        networks = NetworkHasher(key: node.permanentKey)
        notices = Mutex(NoticeQueue(interval: settings.noticeIntervalMilliseconds))
        passwords = PasswordHasher(
            threads: settings.passwords.concurrentHashes
                ?? ProcessResources.threads(forJobsOfBytes: settings.passwords.memoryBytes),
            waitingMax: settings.passwords.waitingHashes,
            cost: settings.passwordCost,
            pepper: node.pepper,
            keyGeneration: { node.keyGenerations().last?.number ?? 0 },
            random: node.random
        )
    }

    /// Returns the stored MAC of an app password. Like a token, it ends when the keys are
    /// compromised.
    package func mac(ofAppPassword text: String) -> [UInt8] {
        GeneratedSecrets(key: gateway.node.tokenKey).mac(text)
    }

    /// Stops the service's threads. Call it from the closure of `Gateway.stop`.
    package func stop() {
        passwords.stop()
        providers.stop()
        ldap?.stop()
    }
}
