// swift-format-ignore-file

/// One organisation policy, as it applies on the node that responds.
package struct PolicyResponse: Codable, Sendable {
    /// The name of the setting.
    package let name: String
    /// The value in effect. It is empty if nothing is set. A logo is only described.
    package let value: String
    /// `default`, `policy`, `file`, `environment` or `flag`.
    package let origin: String
    /// Whether the configuration of this node sets the value, which prevents changes.
    package let locked: Bool
    /// The other nodes that ignore the stored value, because their configuration sets one.
    package let lockedOn: [String]
    /// Whether only an owner can weaken the policy.
    package let security: Bool

    package init(
        name: String, value: String, origin: String, locked: Bool, lockedOn: [String], security: Bool
    ) {
        (self.name, self.value, self.origin) = (name, value, origin)
        (self.locked, self.lockedOn, self.security) = (locked, lockedOn, security)
    }
}

/// The result of `policy.list`.
package struct PolicyListResponse: Codable, Sendable {
    package let policies: [PolicyResponse]

    package init(policies: [PolicyResponse]) { self.policies = policies }
}

/// The arguments of `policy.set`.
package struct PolicySetRequest: Codable, Sendable {
    package let name: String
    /// The value of any policy except the logo. The items of a list are separated by commas.
    package let value: String?
    /// The logo in Base64.
    package let image: String?

    package init(name: String, value: String? = nil, image: String? = nil) {
        (self.name, self.value, self.image) = (name, value, image)
    }
}
