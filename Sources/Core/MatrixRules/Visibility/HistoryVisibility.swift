/// The setting that determines which users may read the events sent while it applies (Client-Server
/// API, "Room History Visibility"). It is evaluated at each event, so a later change does not
/// affect earlier events.
package enum HistoryVisibility: UInt8, Hashable, Sendable, CaseIterable {
    /// Visible to members at the time of the event, and to users who join later. This is the
    /// default.
    case shared = 0
    /// Visible to every user with an account, whether or not they are a member.
    case worldReadable = 1
    /// Visible to users who were joined or invited at the time of the event.
    case invited = 2
    /// Visible only to users who were joined at the time of the event.
    case joined = 3

    /// Parses the `history_visibility` string of event content. Returns nil for an unknown value.
    package init?(_ name: some StringProtocol) {
        switch name {
        case "shared": self = .shared
        case "world_readable": self = .worldReadable
        case "invited": self = .invited
        case "joined": self = .joined
        default: return nil
        }
    }

    /// Parses the string from event content, treating an absent or unknown value as `shared`.
    package init(orShared name: String?) {
        self = name.flatMap { HistoryVisibility($0) } ?? .shared
    }

    package var name: String {
        switch self {
        case .shared: "shared"
        case .worldReadable: "world_readable"
        case .invited: "invited"
        case .joined: "joined"
        }
    }

    /// Returns whether a user may read an event that was sent under this setting.
    ///
    /// - Parameter membership: The user's membership at the event.
    /// - Parameter joinsLater: Whether the user joined at any point after the event.
    @inlinable package func permits(membership: Membership, joinsLater: Bool) -> Bool {
        if membership == .join { return true }
        return switch self {
        case .worldReadable: true
        case .shared: joinsLater
        case .invited: membership == .invite
        case .joined: false
        }
    }
}

extension HistoryVisibility: CustomStringConvertible {
    package var description: String { name }
}
