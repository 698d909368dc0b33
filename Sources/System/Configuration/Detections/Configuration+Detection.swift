extension Configuration.Detection {
    /// The response to a detection that concerns one account.
    package enum Response: String, Sendable, CaseIterable {
        case off, alert, throttle
        case signOut = "sign_out"
        case lock
    }

    /// The response to a detection that has no single account to sign out or lock.
    package enum NetworkResponse: String, Sendable, CaseIterable {
        case off, alert, throttle
    }
}
