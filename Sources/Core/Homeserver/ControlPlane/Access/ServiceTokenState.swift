/// Whether a service token works.
package enum ServiceTokenState: String, Sendable, CaseIterable {
    case active
    /// The creator is locked or suspended, or must log in again to renew the role.
    case suspended
    /// The token will never work again.
    case ended
}
