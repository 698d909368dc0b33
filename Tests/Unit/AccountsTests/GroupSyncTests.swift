import Accounts
import GatewayCore
import GatewayTestSupport
import Homeserver
import Logging
import MatrixModel
import MatrixRules
import Platform
import Primitives
import Queries
import Testing

@Suite("The membership job", .timeLimit(.minutes(5)))
struct GroupSyncTests {
    @Test("A partial plan covers only the named rooms")
    func partialPlan() async throws {
        try await TestServer.run { server in
            let (alice, bob) = (try await server.user("alice"), try await server.user("bob"))
            let user = UserID(trusted: bob.id)
            let roomID = RoomID(trusted: try await alice.createRoom(#"{"name":"Sales"}"#))
            let other = RoomID(trusted: try await alice.createRoom(#"{"name":"Leads"}"#))
            let groups = GroupAdministration(server.gateway)
            let group = try await groups.create(named: "Sales", source: .ldap)
            let link = GroupLinkRow(powerLevel: 0, adopts: false, opensPrivateRoom: true)
            try await groups.change([.link(group.id, roomID, link), .link(group.id, other, link)])
            try await groups.changeMembers(of: group, adding: [user], removing: [])
            let planner = try await server.gateway.reading.membershipPlanner(only: [roomID])
            #expect(try Array(planner().grants.keys) == [roomID])
        }
    }

    @Test(
        "Only the leader adds members, and it removes only those members",
        arguments: [true, false]
    )
    func addsAndRemoves(isLeader: Bool) async throws {
        try await TestServer.run { server in
            let creator = try await server.user("alice")
            let alice = UserID(trusted: creator.id)
            let bob = UserID(trusted: try await server.user("bob").id)
            let roomID = RoomID(trusted: try await creator.createRoom(#"{"name":"Sales"}"#))
            let groups = GroupAdministration(server.gateway)
            let id = UserGroupID(trusted: "g")
            let link = GroupLinkRow(powerLevel: 50, adopts: false, opensPrivateRoom: true)
            try await groups.change([
                .group(UserGroupRow(id: id, name: "Sales")), .link(id, roomID, link),
            ])
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            let leadership = Leadership { isLeader ? [.control] : [] }
            let job = ScheduledJob.alwaysDue(GroupSync(server.accounts, leadership, logger).job)
            for names in [["sales"], []] as [[String]] {
                try await groups.apply(groups.plan(assigning: [alice: names, bob: names]))
                await job.runStep()
                let room = try #require(
                    try await server.gateway.reading.latest([roomID]).room(roomID)
                )
                let isMember = isLeader && !names.isEmpty
                #expect(try room.currentMembers() == (isMember ? [alice, bob] : [alice]))
                #expect(try room.power()?.level(of: bob).raw == (isMember ? 50 : 0))
            }
        }
    }
}
