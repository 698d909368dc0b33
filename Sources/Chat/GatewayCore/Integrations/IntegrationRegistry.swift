import Encryption
package import Homeserver
package import MatrixModel
import Primitives
import Queries
import Synchronization

/// An integration with its decrypted settings.
package struct Integration: Sendable {
    package let row: IntegrationRow
    /// The settings, in the format that the integration's kind defines. They may contain secrets.
    package let settings: JSONValue
    /// False if the integration is paused, or is an agent while all agents are stopped.
    package let isActive: Bool
    /// The parsed settings of an application service, or nil for another kind.
    package let appService: AppServiceRegistration?

    package init(
        row: IntegrationRow,
        settings: JSONValue,
        isActive: Bool,
        appService: AppServiceRegistration? = nil
    ) {
        self.appService = appService
        self.row = row
        self.settings = settings
        self.isActive = isActive
    }

    package var id: IntegrationID { row.id }
}

/// An in-memory copy of the integrations in this node's state store.
///
/// The copy of a node that is cut off is out of date. Call `IntegrationStore.confirmedIntegration` before
/// acting on behalf of an integration.
package final class IntegrationRegistry: Sendable {
    package static let settingsBytesMax = 128 << 10

    private let reading: ReadService
    private let generations: @Sendable () -> [ServerKeyGeneration]
    private let random: @Sendable (Int) -> [UInt8]
    /// Nil if the integrations must be loaded again.
    private let cached = Mutex<(compromisedKeys: Int, all: [Integration])?>(nil)
    /// The compiled registrations, by their encrypted settings.
    private let registrations = Mutex<[[UInt8]: AppServiceRegistration]>([:])
    private let observers = Mutex<[@Sendable () -> Void]>([])

    init(_ node: GatewayNode, _ reading: ReadService) {
        self.reading = reading
        generations = node.keyGenerations
        random = node.random
        reading.whenIntegrationsChange { [weak self] in
            guard let self else { return }
            cached.withLock { $0 = nil }
            registrations.withLock { $0 = [:] }
            for observer in observers.withLock({ $0 }) { observer() }
        }
    }

    /// All integrations, sorted by name. It is empty while the state store cannot be read.
    package var all: [Integration] { readable ?? [] }

    /// All integrations, or nil while their rows or keys are unavailable. Observers are not called
    /// when that state ends.
    package var readable: [Integration]? {
        let compromisedKeys = generations().compromised.count
        // The rows are loaded under the lock, so that a concurrent change discards them afterwards.
        return cached.withLock { cached in
            if cached?.compromisedKeys != compromisedKeys {
                cached = try? (compromisedKeys, integrations(in: reading.localIntegrations()))
            }
            return cached?.all
        }
    }

    /// Whether all agents are stopped. It is true while the state store cannot be read.
    package var areAgentsStopped: Bool {
        (try? reading.localIntegrations().areAgentsStopped()) ?? true
    }

    /// Calls `body` after every change. It runs on the publishing thread and must not block.
    package func observe(_ body: @escaping @Sendable () -> Void) {
        observers.withLock { $0.append(body) }
    }

    func integrations(in view: IntegrationView) throws -> [Integration] {
        try view.rows().map { try integration(of: $0, in: view) }
    }

    func integration(_ id: IntegrationID, in view: IntegrationView) throws -> Integration? {
        try view.row(id).map { try integration(of: $0, in: view) }
    }

    private func integration(of row: IntegrationRow, in view: IntegrationView) throws -> Integration
    {
        var row = row
        let (plaintext, isCompromised) = try decryptSettings(of: row)
        // A thief knows the secrets in these settings, and may have chosen their receiver. The next
        // change stores the pause and encrypts the settings with the new key.
        if isCompromised { row.isPaused = true }
        let isStopped = try row.kind.isAgent && view.areAgentsStopped()
        let settings = try JSONValue(parsing: plaintext)
        return Integration(
            row: row,
            settings: settings,
            isActive: !row.isPaused && !isStopped,
            appService: try registration(of: row, settings)
        )
    }

    private func decryptSettings(of row: IntegrationRow) throws -> ([UInt8], isCompromised: Bool) {
        for generation in generations().reversed() {
            let plaintext = try? Cipher.openWithNonce(
                key: generation.secret.expanded(for: .integrationSettings),
                aad: Array(row.id.utf8),
                row.encryptedSettings[...]
            )
            if let plaintext { return (plaintext, generation.isCompromised) }
        }
        throw MatrixError.awaitingServerKeys
    }

    private func registration(
        of row: IntegrationRow,
        _ settings: JSONValue
    ) throws -> AppServiceRegistration? {
        guard row.kind == .applicationService else { return nil }
        if let known = registrations.withLock({ $0[row.encryptedSettings] }) { return known }
        let registration = try AppServiceRegistration(stored: settings)
        registrations.withLock { $0[row.encryptedSettings] = registration }
        return registration
    }

    /// Encrypts settings for `IntegrationRow.encryptedSettings`.
    package func encrypt(_ settings: JSONValue, of id: IntegrationID) throws -> [UInt8] {
        let plaintext = settings.serialized()
        guard plaintext.count <= Self.settingsBytesMax else {
            throw MatrixError.tooLarge(
                "The settings of an integration must not exceed \(Self.settingsBytesMax) bytes."
            )
        }
        // Settings that cannot be parsed again would make all integrations unreadable.
        do throws(JSONError) { _ = try JSONValue(parsing: plaintext) } catch {
            throw MatrixError(error)
        }
        guard let generation = generations().trusted.last else {
            throw MatrixError.awaitingServerKeys
        }
        let key = generation.secret.expanded(for: .integrationSettings)
        let nonce = random(Cipher.nonceCount)
        return Cipher.sealWithNonce(key: key, nonce: nonce, aad: Array(id.utf8), plaintext)
    }
}
