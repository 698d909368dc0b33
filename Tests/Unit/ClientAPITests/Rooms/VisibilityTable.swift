/// A test oracle for the history visibility rules. Its tables come from the specification and do
/// not depend on the code under test.
enum VisibilityTable {
    static let settings = ["world_readable", "shared", "invited", "joined"]

    /// A reader's membership when the event was sent.
    enum MembershipAtEvent: String, CaseIterable, Sendable {
        case never, invited, joined, left, banned
    }

    /// The change of the reader's membership after the event.
    enum LaterChange: String, CaseIterable, Sendable {
        case same, invited, joined, left, kicked, banned
        /// The reader declined an invitation, or was banned without having joined.
        case declined, shutOut
    }

    /// A change of the reader's membership, which takes one event.
    enum Step: Sendable {
        case invite, join, leave, kick, ban, unban

        /// The membership after this step.
        var then: MembershipAtEvent {
            switch self {
            case .invite: .invited
            case .join: .joined
            case .leave, .kick, .unban: .left
            case .ban: .banned
            }
        }
    }

    struct Row: Sendable, CustomStringConvertible {
        let setting: String
        let then: MembershipAtEvent
        let now: LaterChange
        /// The steps from the start to `then`.
        let before: [Step]
        /// The steps from `then` to `now`.
        let after: [Step]

        var description: String { "\(setting), \(then) then, \(now) now" }
    }

    /// Returns a row for every membership transition that the rules allow under `setting`.
    static func rows(_ setting: String) -> [Row] {
        MembershipAtEvent.allCases.flatMap { then in
            LaterChange.allCases.compactMap { now in
                steps(from: then, to: now).map {
                    Row(setting: setting, then: then, now: now, before: steps(to: then), after: $0)
                }
            }
        }
    }

    private static func steps(to then: MembershipAtEvent) -> [Step] {
        switch then {
        case .never: []
        case .invited: [.invite]
        case .joined: [.join]
        case .left: [.join, .leave]
        case .banned: [.join, .ban]
        }
    }

    private static func steps(from then: MembershipAtEvent, to now: LaterChange) -> [Step]? {
        let back: [Step] = then == .banned ? [.unban] : []
        let comesIn: [Step] = then == .joined ? [] : back + [.join]
        switch now {
        case .same: return []
        case .invited:
            return then == .invited ? nil : then == .joined ? [.leave, .invite] : back + [.invite]
        case .joined: return then == .joined ? [.leave, .join] : comesIn
        case .left: return comesIn + [.leave]
        case .kicked: return comesIn + [.kick]
        case .banned: return comesIn + [.ban]
        case .declined:
            return then == .invited ? [.leave] : then == .never ? [.invite, .leave] : nil
        case .shutOut: return then == .never ? [.ban] : then == .invited ? [.kick, .ban] : nil
        }
    }

    /// Rules 1 to 5 of the Client-Server API, "Room History Visibility", server behaviour.
    ///
    /// For each membership at the event, `-` means hidden, `+` means visible, and `j` means visible
    /// to a user who joined at any later time.
    private static let rules: [String: [MembershipAtEvent: Character]] = [
        "world_readable": [.never: "+", .invited: "+", .joined: "+", .left: "+", .banned: "+"],
        "shared": [.never: "j", .invited: "j", .joined: "+", .left: "j", .banned: "j"],
        "invited": [.never: "-", .invited: "+", .joined: "+", .left: "-", .banned: "-"],
        "joined": [.never: "-", .invited: "-", .joined: "+", .left: "-", .banned: "-"],
    ]

    static func shows(_ setting: String, _ membership: MembershipAtEvent, joinsLater: Bool) -> Bool
    {
        switch rules[setting]?[membership] {
        case "+": true
        case "j": joinsLater
        default: false
        }
    }
}

extension VisibilityTable.Row {
    var steps: [VisibilityTable.Step] { before + after }
    var membership: VisibilityTable.MembershipAtEvent { steps.last?.then ?? .never }
    var isIn: Bool { membership == .joined }
    /// Whether the reader is "a member of the room, or previously a member of the room" (`/state`,
    /// `/members`).
    var wasEverIn: Bool {
        steps.contains { $0.then == .joined }
    }

    /// Whether the reader may see the event that was sent between `before` and `after`. As in
    /// Synapse, a later join does not count for a banned reader.
    var showsEvent: Bool {
        VisibilityTable.shows(
            setting,
            then,
            joinsLater: membership != .banned && after.contains { $0.then == .joined }
        )
    }

    /// Whether the reader may see an event that was sent after all steps.
    var showsLast: Bool { VisibilityTable.shows(setting, membership, joinsLater: false) }

    /// Whether the reader may call `/messages`, `/state` and `/members`, which otherwise return
    /// 403. Non-members may read a world-readable room.
    var mayAsk: Bool { wasEverIn || setting == "world_readable" }

    /// The topic that the reader sees: 0 before the event, 1 after it, 2 at the end. A user who
    /// left sees the state at the time of leaving.
    var topic: Int {
        guard wasEverIn, !isIn else { return 2 }
        let out = steps.indices.last { index in
            index > 0 && steps[index - 1].then == .joined && steps[index].then != .joined
        }
        return (out ?? 0) < before.count ? 0 : 1
    }

    /// Whether the event was sent before the reader left for the last time.
    var leavesAfterEvent: Bool { topic > 0 }
}
