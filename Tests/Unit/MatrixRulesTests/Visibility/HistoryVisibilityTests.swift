import MatrixRules
import Testing

/// Tests event visibility for each history visibility setting and membership.
@Suite("History visibility")
struct HistoryVisibilityTests {
    struct Row: Sendable, CustomTestStringConvertible {
        let setting: HistoryVisibility
        let then: Membership
        /// Whether the event is readable, for each current membership of the user.
        ///
        /// The current membership directly follows `then`. A current `join` means that the user
        /// joined after the event, unless the user was already joined.
        let now: [Membership: Bool]

        var testDescription: String { "\(setting), then \(then)" }
    }

    /// Every combination of setting, membership at the event and current membership.
    static let table: [Row] = HistoryVisibility.allCases.flatMap { setting in
        Membership.allCases.map { then in
            var now: [Membership: Bool] = [:]
            for current in Membership.allCases {
                let joinedAfter = current == .join && then != .join
                now[current] =
                    switch (setting, then) {
                    case (.worldReadable, _), (_, .join): true
                    case (.shared, _): joinedAfter
                    case (.invited, .invite): true
                    case (.invited, _), (.joined, _): false
                    }
            }
            return Row(setting: setting, then: then, now: now)
        }
    }

    @Test(
        "An event's visibility depends on the setting, the membership at the event and the current membership",
        arguments: table
    )
    func settings(_ row: Row) {
        for (now, expected) in row.now {
            let timeline = VisibilityTimeline(
                visibility: [.init(at: 1, row.setting)],
                membership: [.init(at: 5, row.then), .init(at: 20, now)]
            )
            #expect(timeline.permits(10) == expected, "now \(now)")
            #expect(timeline.membership == now)
        }
    }

    @Test("Visibility and membership strings round-trip, and an unknown visibility means shared")
    func words() {
        for setting in HistoryVisibility.allCases {
            #expect(HistoryVisibility(setting.name) == setting)
        }
        #expect(HistoryVisibility("everyone") == nil)
        #expect(HistoryVisibility(orShared: "everyone") == .shared)
        #expect(HistoryVisibility(orShared: nil) == .shared)
        #expect(HistoryVisibility(orShared: "joined") == .joined)
        for membership in Membership.allCases {
            #expect(Membership(membership.name) == membership)
        }
        #expect(Membership("Join") == nil)
    }
}
