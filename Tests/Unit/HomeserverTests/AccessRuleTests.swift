import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

private let hour: UInt64 = 3_600_000
/// The initial time of a `Leader`'s clock.
private let start: WallTime = 1_700_000_000_000

private func holder(_ role: Role, _ name: UserID = "@a:t") -> RoleHolder {
    RoleHolder(name, RoleRow(role: role))
}

private func allowedActions(_ role: Role) -> Set<AccessAction> {
    Set(AccessAction.allCases.filter { Access.decide(.remoteCLI(holder(role)), $0).outcome != .no })
}

/// Tests the rules that protect the owner role and two-person approval.
@Suite("Role-based access control")
struct AccessRuleTests {
    @Test(
        "A user cannot change an account that has more permissions, or assign a role that has more"
    )
    func noPrivilegeEscalation() {
        for role in Role.allCases {
            for other in Role.allCases
            where !allowedActions(other).isSubset(of: allowedActions(role)) {
                let (own, asker) = (holder(role), Access.AccessPrincipal.remoteCLI(holder(role)))
                #expect(!role.includes(other))
                for action in [AccessAction.supportUsers, .manageUsers, .eraseUsers, .assignRoles] {
                    #expect(Access.decide(asker, action, on: holder(other, "@b:t")).outcome == .no)
                    for subject in [own, holder(.user, "@b:t")] {
                        #expect(
                            Access.decide(asker, action, on: subject, giving: other).outcome == .no
                        )
                    }
                }
            }
        }
        let own = holder(.administrator)
        #expect(
            Access.decide(.remoteCLI(own), .assignRoles, on: own, giving: .support).outcome == .yes
        )
    }

    @Test(
        "A chat session may only chat, and a locked owner has the permissions of an anonymous client"
    )
    func withoutRole() {
        let open: [AccessAction] = [.discover, .login, .bench]
        let locked = RoleHolder("@a:t", RoleRow(), isInitialOwner: true, restriction: .locked)
        #expect(locked.role == .owner)
        for action in AccessAction.allCases where !open.contains(action) {
            #expect(Access.decide(.anonymous, action).outcome == .no)
            #expect(Access.decide(.remoteCLI(locked), action).outcome == .no)
            #expect(Access.decide(.matrixSession, action).outcome == (action == .chat ? .yes : .no))
        }
    }

    @Test("If two owners step down and each relies on the other to remain, the second is rejected")
    func crossing() throws {
        var leader = try Leader(seed: 1, of: .control)
        let (one, two, none) = (holder(.owner), holder(.owner, "@b:t"), RoleRow(role: .user))
        #expect(try leader.run(.setRole(SetRole(one, to: none, relyingOn: [two]))).facts != nil)
        #expect(
            try leader.run(.setRole(SetRole(two, to: none, relyingOn: [one]))).rejection
                == .changedMeanwhile
        )
    }

    @Test("An identity provider cannot assign the owner role")
    func providers() throws {
        var leader = try Leader(seed: 1, of: .control)
        var row = RoleRow(role: .owner)
        row.provider = "ldap"
        #expect(
            try leader.run(.setRole(SetRole(holder(.user), to: row))).rejection?.status == 403
        )
    }

    @Test(
        "A clock skew of one hour on the receiving node or the leader does not shorten the erasure delay"
    )
    func clocks() throws {
        var leader = try Leader(seed: 1, of: .control)
        func run(_ step: AdvanceApproval.Step, _ id: String, at time: WallTime) throws -> Int? {
            let command = AdvanceApproval(step, id: id, subject: "!\(id)", by: "@a:t", at: time)
            return try leader.run(.advanceApproval(command)).rejection?.status
        }
        #expect(try run(.request, "new", at: start.subtracting(milliseconds: hour)) == nil)
        #expect(try #require(try leader.reader.approvals().first).row.requestedAt > start)
        for (id, age) in [("young", 23 * hour + hour / 2), ("due", 24 * hour), ("old", 169 * hour)]
        {
            let row = ApprovalRow(
                subject: "!\(id)",
                requester: "@a:t",
                requestedAt: start.subtracting(milliseconds: age)
            )
            try leader.record([.approvalSet(ApprovalSet(id: id, row: row))])
        }
        #expect(try run(.approve, "young", at: start.adding(milliseconds: hour)) == 403)
        #expect(try run(.approve, "due", at: start.subtracting(milliseconds: hour)) == 403)
        #expect(try run(.approve, "old", at: start) == 404)
        #expect(try run(.approve, "due", at: start) == nil)
        #expect(try run(.cancel, "due", at: start) == 403)
        #expect(try leader.reader.approvals().map(\.id) == ["due", "new", "young"])
    }

    @Test("A user's erasure request never expires, and an approval can be used only once")
    func lifeCycle() throws {
        var leader = try Leader(seed: 1, of: .control)
        let purposes: [String: ApprovalRow.Purpose] = [
            "admin": .erasure, "self": .selfErasure,
            "command": .command("user.recover", .supportUsers, assigning: nil),
        ]
        for (id, purpose) in purposes {
            let row = ApprovalRow(
                subject: "@b:t",
                requester: "@a:t",
                requestedAt: start.subtracting(milliseconds: id == "self" ? 9_000 * hour : hour),
                purpose: purpose
            )
            try leader.record([.approvalSet(ApprovalSet(id: id, row: row))])
        }
        func run(_ step: AdvanceApproval.Step, _ id: String) throws -> Int? {
            let command = AdvanceApproval(step, id: id, subject: "@b:t", by: "@c:t", at: start)
            return try leader.run(.advanceApproval(command)).rejection?.status
        }
        #expect(try run(.approve, "self") == nil)
        #expect(try run(.finish, "self") == nil)
        #expect(try leader.reader.approvals().map(\.id) == ["command"])
        #expect(try run(.approve, "command") == nil)
        #expect(try run(.remove, "command") == nil)
        #expect(try run(.remove, "command") == 404)
    }

    @Test("Two accounts that one user could control do not satisfy two-person approval")
    func provisionedAccounts() throws {
        var rows: [UserID: RoleRow] = [:]
        for (user, creator) in [("b", "a"), ("c", "b"), ("d", "a"), ("a", "c")]
            as [(UserID, UserID)]
        {
            try rows[user, default: RoleRow()].add(provisioner: creator, at: start)
        }
        rows["e"] = rows["d"]
        rows["x", default: RoleRow()].provider = "ldap"
        rows["y", default: RoleRow()].provider = "company"
        func areTwo(_ users: UserID..., after hours: UInt64 = 25, selfApproval: Bool = true) -> Bool
        {
            let both = users.map { user in
                ProvisioningChain(of: RoleHolder(user, rows[user] ?? RoleRow())) {
                    rows[$0] ?? RoleRow()
                }
            }
            return both[0].independenceProblem(
                about: both[1],
                now: start.adding(milliseconds: hours * hour),
                allowsSelfApproval: selfApproval
            )
                == nil
        }
        #expect(areTwo("a", "z") && areTwo("x", "z") && areTwo("d", "e"))
        #expect(!areTwo("z", "z") && !areTwo("a", "d") && !areTwo("d", "b") && !areTwo("x", "y"))
        #expect(!areTwo("d", "e", after: 23))
        #expect(!areTwo("d", "e", selfApproval: false) && areTwo("a", "z", selfApproval: false))

        // A full list keeps its oldest entry, and taints the accounts that its owner provisioned.
        for number in 0..<40 {
            try? rows["b"]?.add(provisioner: UserID(trusted: "p\(number)"), at: start)
        }
        #expect(rows["b"]?.provisioners.first == "a")
        #expect(!areTwo("b", "z") && !areTwo("z", "c"))
    }

    @Test(
        "After a restore, a user has only permissions held at the restore point and at all times since"
    )
    func restored() {
        let scenarios: [(then: Role, since: [Role], now: Role)] = [
            (.administrator, [.user], .user), (.administrator, [.support], .support),
            (.administrator, [.auditor], .user), (.support, [.owner], .support),
            (.owner, [.user, .owner], .user), (.user, [.owner, .support], .user),
        ]
        for scenario in scenarios {
            var changes = RestoredChanges()
            changes.restore(.roleSet(RoleSet(userID: "@a:t", row: RoleRow(role: scenario.then))))
            for role in scenario.since {
                changes.later(.roleSet(RoleSet(userID: "@a:t", row: RoleRow(role: role))))
            }
            var now: Role? = scenario.then
            for case .roleSet(let fact) in changes.control { now = fact.row.role }
            #expect(now == scenario.now, "\(scenario)")
        }
    }
}
