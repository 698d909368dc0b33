extension Activity {
    /// The maximum length of each list.
    package static let itemsMax = 20_000

    /// A quantity that is compared with the user's baseline.
    package enum Measure: Int, CaseIterable, Sendable {
        case historyBytes, downloadBytes, messages, invitations
    }

    package var isEmpty: Bool { logins.isEmpty && sessions.isEmpty && adminActions.isEmpty }
}
