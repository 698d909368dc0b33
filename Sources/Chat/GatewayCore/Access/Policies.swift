package import Configuration
package import Homeserver
package import MatrixModel
package import MatrixRules
package import Primitives
import Queries
import Synchronization

/// The organisation policies that are in effect at one moment.
package final class Policies: Sendable {
    private let base: Configuration
    /// The values that the cluster stores, including those that this node's configuration overrides.
    package let stored: [Policy: [String]]
    /// The node's configuration with the stored values applied.
    package let configuration: Configuration
    package let branding: Branding
    package let newRoomEncryption: NewRoomEncryption
    /// The users who must use a second factor to log in. The value is never `auto`.
    package let secondFactorFor: Configuration.MFAPolicy

    package init(_ base: Configuration, stored: [Policy: [String]] = [:]) {
        let effective = base.applying(stored)
        self.base = base
        self.stored = stored
        configuration = effective
        branding = Branding(effective)
        newRoomEncryption = NewRoomEncryption(effective)
        secondFactorFor = effective.effectiveSecondFactorPolicy
    }

    /// Returns the policies after the given rows were stored.
    package func applying(_ rows: [PolicyRow]) -> Policies {
        var stored = stored
        for row in rows {
            if let policy = Policy(rawValue: row.name.raw) { stored[policy] = row.values }
        }
        return Policies(base, stored: stored)
    }

    /// The networks that many users share.
    package var officeNetworks: [IPNetwork] { configuration.network.officeNetworks }

    /// Returns whether an address belongs to an office network.
    package func isOffice(_ address: IPAddress) -> Bool {
        officeNetworks.contains { $0.contains(address) }
    }

    /// Returns whether a room is encrypted if no client makes that choice.
    package func encryptsByDefault(_ preset: RoomPreset) -> Bool {
        newRoomEncryption.includes(preset) || newRoomEncryption != .never && preset != .publicChat
    }
}

/// An in-memory copy of the policies in this node's state store.
package final class PolicyCache: Sendable {
    private let configured: Policies
    private let known: Mutex<Policies>

    /// If the control partition is unreadable at startup, `IPRuleCache` blocks requests until the
    /// repaired replica has filled both caches.
    init(_ configured: Policies) {
        self.configured = configured
        known = Mutex(configured)
    }

    /// The policies in effect. Any thread can read them without I/O.
    package var current: Policies { known.withLock { $0 } }

    /// Loads the policies and subscribes to their changes.
    func follow(_ reading: ReadService) throws {
        reading.whenPoliciesChange { [weak self, configured] rows, isComplete in
            self?.known.withLock { $0 = (isComplete ? configured : $0).applying(rows) }
        }
        // The rows are loaded under the lock, so that a concurrent change is applied afterwards.
        try known.withLock { $0 = configured.applying(try reading.localPolicies()) }
    }
}

extension Call {
    /// A setting in the section `permissions`.
    package typealias Permission = KeyPath<Configuration.Permissions, Configuration.PermittedUsers>

    /// The policies in effect.
    package var policies: Policies { gateway.policies.current }

    /// Returns whether the policies give a permission to a user, by default the caller.
    package func may(_ permission: Permission, as userID: UserID? = nil) -> Bool {
        if isExternal, permission == \.createRooms || permission == \.publishRooms { return false }
        return policies.configuration.permissions[keyPath: permission] == .all || appService != nil
            || gateway.role(of: userID ?? user).includes(.administrator)
    }

    /// Throws a 403 error unless `may` returns true.
    ///
    /// - Parameter action: Completes the sentence "Only administrators can".
    package func require(
        _ permission: Permission,
        to action: String,
        as userID: UserID? = nil
    ) throws(MatrixError) {
        guard !may(permission, as: userID) else { return }
        guard !isExternal else { throw .forbidden("An external account cannot \(action).") }
        let contact = policies.branding.supportContact ?? "your administrator"
        throw .forbidden("Only administrators can \(action) on this server. Contact \(contact).")
    }
}
