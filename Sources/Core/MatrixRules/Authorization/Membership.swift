package import MatrixModel

/// A user's membership in a room, from the `m.room.member` event whose state key is that user. A
/// user without such an event counts as `leave`, because no rule of any room version distinguishes
/// the two.
package enum Membership: UInt8, Hashable, Sendable, CaseIterable {
    case leave = 0
    case join = 1
    case invite = 2
    case ban = 3
    case knock = 4

    /// Parses the `membership` string of event content. Returns nil for an unknown value.
    @inlinable package init?(_ name: some StringProtocol) {
        switch name {
        case "join": self = .join
        case "leave": self = .leave
        case "invite": self = .invite
        case "ban": self = .ban
        case "knock": self = .knock
        default: return nil
        }
    }

    /// The string used in event content.
    @inlinable package var name: String {
        switch self {
        case .join: "join"
        case .leave: "leave"
        case .invite: "invite"
        case .ban: "ban"
        case .knock: "knock"
        }
    }
}

extension Membership {
    /// Reads the membership from a member event's content. A missing or unknown value counts as
    /// `leave`.
    package init(of content: JSONView?) {
        self = content?["membership"]?.string.flatMap { Membership($0) } ?? .leave
    }

    /// - Parameter content: A JSON object, or its unencrypted part.
    package init(ofContent content: ArraySlice<UInt8>) {
        self.init(of: try? JSONDocument(parsing: content).root)
    }
}

extension Membership: CustomStringConvertible {
    package var description: String { name }
}
