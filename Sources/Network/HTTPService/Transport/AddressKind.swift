/// The kinds of client address, which have limits of different sizes.
package enum AddressKind: Sendable {
    case ordinary
    /// An address from which many users have recently authenticated.
    case shared
    /// An address in a network that an administrator has declared as an office.
    case office

    /// The limit of an IPv6 /48, as a multiple of the limit of an ordinary address.
    static let siteFactor = 4

    /// The factor for memory budgets. No address receives more than any IPv6 /48 does.
    var budgetFactor: Int { self == .ordinary ? 1 : Self.siteFactor }

    /// The factor for `limits.connections_per_address`.
    var connectionFactor: Int { self == .office ? 10 : budgetFactor }
}
