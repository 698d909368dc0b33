import Accounts
import GatewayCore
import GatewayTestSupport
import Homeserver
import MatrixModel
import Primitives
import Testing

/// Tests that one person cannot replace the second approver with a delay or a second account.
@Suite("Sole administrators")
struct SoleAdministratorTests {
    private func roles(of name: String?, _ server: TestServer) throws -> RoleAdministration {
        let user = try name.map { try AccountAdministration(server.accounts).userID($0) }
        return RoleAdministration(server.accounts, by: user)
    }

    private func recover(_ name: String, by actor: String, _ server: TestServer) async throws {
        let user = try AccountAdministration(server.accounts).userID(name)
        try await roles(of: actor, server).provisioning(user, by: .supportUsers, isNew: false) {}
    }

    private func isAlone(_ name: String, _ server: TestServer) async throws -> Bool {
        let own = try roles(of: name, server)
        let request = try await own.requestErasure(user: "anna")
        return try await own.allowsSelfApproval(of: request.row)
    }

    @Test(
        "An owner who removes the only approver gains no self-approval on any account",
        arguments: ["lock", "demote", "promote", "deactivate", "recover", "target", "inherit"],
        ["olga", "puppet"]
    )
    func removal(method: String, actor: String) async throws {
        try await TestServer.run { server in
            _ = try await server.user("olga", as: .owner)
            for name in ["anna", "puppet"] { _ = try await server.user(name) }
            _ = try await server.user("adam", as: .administrator)
            if method == "inherit" { try await recover("puppet", by: "adam", server) }
            _ = try await roles(of: "olga", server).assign(.owner, to: "puppet")
            let acting = try roles(of: actor, server)
            let accounts = AccountAdministration(as: acting)
            switch method {
            case "lock": _ = try await accounts.lock("adam", true)
            case "demote": _ = try await acting.assign(.user, to: "adam")
            case "promote": _ = try await acting.assign(.owner, to: "adam")
            case "deactivate": _ = try await accounts.deactivate("adam", erase: false)
            case "recover": try await recover("adam", by: actor, server)
            case "target": _ = try await acting.assign(.auditor, to: "anna")
            default: try await recover("olga", by: actor, server)
            }
            for name in ["olga", "puppet"] {
                #expect(try await isAlone(name, server) == false, "\(name)")
            }
        }
    }

    @Test("An owner is alone among their own accounts, and after root has confirmed a removal")
    func alone() async throws {
        try await TestServer.run { server in
            _ = try await server.user("olga", as: .owner)
            for name in ["anna", "adam"] { _ = try await server.user(name) }
            let (root, olga) = (try roles(of: nil, server), try roles(of: "olga", server))
            _ = try await olga.assign(.administrator, to: "adam")
            try await recover("adam", by: "olga", server)
            #expect(try await isAlone("olga", server))
            _ = try await root.assign(.administrator, to: "adam")
            _ = try await olga.assign(.user, to: "adam")
            #expect(try await isAlone("olga", server) == false)
            _ = try await root.assign(.owner, to: "olga")
            #expect(try await isAlone("olga", server))
        }
    }

    @Test("An account that support took over is no second approver, even after root promotes it")
    func support() async throws {
        try await TestServer.run { server in
            _ = try await server.user("adam", as: .administrator)
            for name in ["anna", "sam", "bert"] { _ = try await server.user(name) }
            let (root, adam) = (try roles(of: nil, server), try roles(of: "adam", server))
            _ = try await adam.assign(.support, to: "sam")
            try await recover("bert", by: "sam", server)
            _ = try await root.assign(.administrator, to: "bert")
            let request = try await adam.requestErasure(user: "anna")
            #expect(try await adam.approvers(for: request.row).isEmpty)
            _ = try await root.assign(.administrator, to: "bert")
            #expect(try await adam.approvers(for: request.row).count == 1)
        }
    }

    @Test("A second account cannot approve the erasure that its owner requested as another user")
    func selfErasure() async throws {
        try await TestServer.run { server in
            _ = try await server.user("olga", as: .owner)
            _ = try await server.user("puppet")
            let adam = try await server.user("adam", as: .administrator)
            let anna = try await server.user("anna")
            _ = try await roles(of: "olga", server).assign(.owner, to: "puppet")
            try await recover("anna", by: "olga", server)
            let own = try roles(of: "anna", server)
            let request = try await own.request(.selfErasure, of: ByteString(anna.id))
            #expect(try await own.approvers(for: request.row) == [UserID(trusted: adam.id)])
        }
    }
}
