import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let hour: UInt64 = 3_600_000
/// Where a `Leader`'s clock begins.
private let start: WallTime = 1_700_000_000_000

private func holder(_ role: Role, _ name: UserID = "@a:t") -> RoleHolder {
    RoleHolder(name, RoleRow(role: role))
}

private func may(_ role: Role) -> Set<AccessAction> {
    Set(AccessAction.allCases.filter { Access.decide(.desk(holder(role)), $0).answer != .no })
}

@Suite("Who may do what")
struct AccessRuleTests {
    @Test("Nobody changes an account that may more than they, or gives such a role")
    func nobodyRises() {
        for role in Role.allCases {
            for other in Role.allCases where !may(other).isSubset(of: may(role)) {
                let (own, asker) = (holder(role), Access.Asker.desk(holder(role)))
                #expect(!role.includes(other))
                for action in [AccessAction.supportUsers, .manageUsers, .eraseUsers, .assignRoles] {
                    #expect(Access.decide(asker, action, on: holder(other, "@b:t")).answer == .no)
                    for subject in [own, holder(.person, "@b:t")] {
                        #expect(
                            Access.decide(asker, action, on: subject, giving: other).answer == .no
                        )
                    }
                }
            }
        }
        let own = holder(.administrator)
        #expect(Access.decide(.desk(own), .assignRoles, on: own, giving: .support).answer == .yes)
    }

    @Test("A chat session only chats, and a locked owner is a stranger")
    func withoutRole() {
        let open: [AccessAction] = [.discover, .login, .bench]
        let locked = RoleHolder("@a:t", RoleRow(), isFounder: true, obstacle: .locked)
        #expect(locked.role == .owner)
        for action in AccessAction.allCases where !open.contains(action) {
            #expect(Access.decide(.stranger, action).answer == .no)
            #expect(Access.decide(.desk(locked), action).answer == .no)
            #expect(Access.decide(.chatSession, action).answer == (action == .chat ? .yes : .no))
        }
    }

    @Test("Of two owners who step down, each relying on the other, one is refused")
    func crossing() throws {
        var leader = try Leader(seed: 1, of: .control)
        let (one, two, none) = (holder(.owner), holder(.owner, "@b:t"), RoleRow(role: .person))
        #expect(try leader.run(.setRole(SetRole(one, to: none, relyingOn: [two]))).facts != nil)
        #expect(
            try leader.run(.setRole(SetRole(two, to: none, relyingOn: [one]))).rejection
                == .changedMeanwhile
        )
    }

    @Test("No provider makes an owner")
    func providers() throws {
        var leader = try Leader(seed: 1, of: .control)
        var row = RoleRow(role: .owner)
        row.provider = "ldap"
        #expect(
            try leader.run(.setRole(SetRole(holder(.person), to: row))).rejection?.status == 403
        )
    }

    @Test("A clock that is an hour off, the asked node's or the leader's, shortens no wait")
    func clocks() throws {
        var leader = try Leader(seed: 1, of: .control)
        func run(_ step: AdvanceErasure.Step, _ id: String, at time: WallTime) throws -> Int? {
            let command = AdvanceErasure(step, id: id, subject: "!\(id)", by: "@a:t", at: time)
            return try leader.run(.advanceErasure(command)).rejection?.status
        }
        #expect(try run(.ask, "new", at: start.subtracting(milliseconds: hour)) == nil)
        #expect(try #require(try leader.reader.erasures().first).row.askedAt > start)
        for (id, age) in [("young", 23 * hour + hour / 2), ("due", 24 * hour), ("old", 169 * hour)]
        {
            let row = ErasureRow(
                subject: "!\(id)",
                asker: "@a:t",
                askedAt: start.subtracting(milliseconds: age)
            )
            try leader.record([.erasureSet(ErasureSet(id: id, row: row))])
        }
        #expect(try run(.approve, "young", at: start.adding(milliseconds: hour)) == 403)
        #expect(try run(.approve, "due", at: start.subtracting(milliseconds: hour)) == 403)
        #expect(try run(.approve, "old", at: start) == 404)
        #expect(try run(.approve, "due", at: start) == nil)
        #expect(try run(.cancel, "due", at: start) == 403)
        #expect(try leader.reader.erasures().map(\.id) == ["due", "new", "young"])
    }

    @Test("Accounts that one person may hold are not two people")
    func puppets() {
        var rows: [UserID: RoleRow] = [:]
        for (user, patron) in [("b", "a"), ("c", "b"), ("d", "a"), ("a", "c")] as [(UserID, UserID)]
        {
            rows[user, default: RoleRow()].add(patron: patron, at: start)
        }
        rows["e"] = rows["d"]
        rows["x", default: RoleRow()].provider = "ldap"
        rows["y", default: RoleRow()].provider = "company"
        func areTwo(_ users: UserID..., after hours: UInt64 = 25) -> Bool {
            let both = users.map { user in
                Patronage(of: RoleHolder(user, rows[user] ?? RoleRow())) { rows[$0] ?? RoleRow() }
            }
            return both[0].doubt(about: both[1], now: start.adding(milliseconds: hours * hour))
                == nil
        }
        #expect(areTwo("a", "z") && areTwo("x", "z") && areTwo("d", "e"))
        #expect(!areTwo("z", "z") && !areTwo("a", "d") && !areTwo("d", "b") && !areTwo("x", "y"))
        #expect(!areTwo("d", "e", after: 23))
    }

    @Test("After a restore nobody may more than at its moment, or at any time since")
    func restored() {
        let stories: [(then: Role, since: [Role], now: Role)] = [
            (.administrator, [.person], .person), (.administrator, [.support], .support),
            (.administrator, [.auditor], .person), (.support, [.owner], .support),
            (.owner, [.person, .owner], .person), (.person, [.owner, .support], .person),
        ]
        for story in stories {
            var roles = RestoredRoles()
            roles.keep(.roleSet(RoleSet(userID: "@a:t", row: RoleRow(role: story.then))))
            for role in story.since {
                roles.undo(.roleSet(RoleSet(userID: "@a:t", row: RoleRow(role: role))))
            }
            var now: Role? = story.then
            for case .roleSet(let fact) in roles.facts { now = fact.row.role }
            #expect(now == story.now, "\(story)")
        }
    }
}
