import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests the commands for integrations, and the integrations that a restore produces.
@Suite("Integration commands")
struct IntegrationTests {
    private func row(
        _ name: String,
        id: String? = nil,
        revision: UInt64 = 1,
        isPaused: Bool = false,
        secret: UInt8 = 0
    ) -> IntegrationRow {
        IntegrationRow(
            id: IntegrationID(trusted: id ?? name),
            kind: .incomingWebhook,
            name: name,
            owner: "unix:root",
            account: "@\(name):t",
            createdAt: 1,
            revision: revision,
            isPaused: isPaused,
            tokenMAC: [secret],
            encryptedSettings: [secret]
        )
    }

    private func set(_ row: IntegrationRow) -> Command.Action {
        .setIntegration(SetIntegration(IntegrationSet(row)))
    }

    private func fact(_ row: IntegrationRow) -> Fact { .integrationSet(IntegrationSet(row)) }

    @Test("A change that is based on an old revision undoes neither a pause nor a removal")
    func revisions() throws {
        var leader = try Leader(seed: 1, of: .control)
        #expect(try leader.run(set(row("a"))).rejection == nil)
        let paused = row("a", revision: 2, isPaused: true)
        #expect(try leader.run(set(paused)).rejection == nil)
        #expect(try leader.run(set(row("a", revision: 2))).rejection == .changedMeanwhile)
        #expect(try leader.reader.integrations() == [paused])
        let removal = SetIntegration(IntegrationSet(removing: paused.id))
        #expect(try leader.run(.setIntegration(removal)).rejection == nil)
        #expect(try leader.run(set(row("a", revision: 3))).rejection == .noSuchIntegration)
        #expect(try leader.reader.integrations().isEmpty)
    }

    @Test("An invalid name, a name that is in use and too many integrations are rejected")
    func limits() throws {
        var leader = try Leader(seed: 1, of: .control)
        for name in ["", "A", "a/b", String(repeating: "a", count: 65)] {
            #expect(try leader.run(set(row(name))).rejection?.code == .invalidParam)
        }
        for number in 0..<SetIntegration.totalMax {
            #expect(try leader.run(set(row("n\(number)"))).rejection == nil)
        }
        #expect(try leader.run(set(row("n0", id: "other"))).rejection?.code == .userInUse)
        #expect(try leader.run(set(row("last"))).rejection?.code == .userLimitExceeded)
        #expect(try leader.run(set(row("n0", revision: 2))).rejection == nil)
    }

    @Test("A pause and a stop are accepted when the disk is full")
    func fullDisk() throws {
        var leader = try Leader(seed: 1, of: .control)
        _ = try leader.run(set(row("a")))
        leader.space = .critical
        #expect(try leader.run(set(row("a", revision: 2, isPaused: true))).rejection == nil)
        for isStopped in [true, false] {
            _ = try leader.run(.setAgentsStopped(SetAgentsStopped(isStopped)))
            #expect(try leader.reader.areAgentsStopped() == isStopped)
        }
    }

    @Test("A bot account cannot get a device, even after an administrator has unlocked it")
    func botHasNoDevice() throws {
        var leader = try Leader(seed: 1)
        let bot: UserID = "@bot:t.example"
        let creation = CreateBotAccount(userID: bot, displayName: nil)
        #expect(try leader.run(.createBotAccount(creation)).rejection == nil)
        let unlock = LockAccount(userID: bot, for: .byAdministrator, isLocked: false)
        _ = try leader.run(.lockAccount(unlock))
        let login = AddDevice(userID: bot, deviceID: "D", tokenMAC: [1], displayName: nil)
        #expect(try leader.run(.addDevice(login)).rejection?.code == .forbidden)
    }

    @Test("Only an application service can add a device to a bridged account, which is not locked")
    func bridgedAccount() throws {
        var leader = try Leader(seed: 1)
        let ghost: UserID = "@ghost:t.example"
        _ = try leader.run(.createBridgedAccount(CreateBridgedAccount(userID: ghost)))
        #expect(try leader.reader.account(ghost)?.locks == [])
        let login = AddDevice(userID: ghost, deviceID: "D", tokenMAC: [1], displayName: nil)
        #expect(try leader.run(.addDevice(login)).rejection?.code == .forbidden)
        #expect(try leader.run(.addAppServiceDevice(AddAppServiceDevice(login))).rejection == nil)
    }

    @Test("A name has one spelling, whichever spelling comes first")
    func spellings() throws {
        var leader = try Leader(seed: 1)
        func reserve(_ user: UserID) throws -> MatrixError? {
            try leader.run(.reserveSpelling(.init(userID: user))).rejection
        }
        func create(_ user: UserID) throws -> MatrixError? {
            try leader.run(.createBotAccount(.init(userID: user, displayName: nil))).rejection
        }
        #expect(try create("@anna:t") == nil)
        #expect(try reserve("@Anna:t") == .differsOnlyByCase)
        for _ in 1...2 { #expect(try reserve("@Bob:t") == nil) }
        #expect(try reserve("@BOB:t") == .differsOnlyByCase)
        #expect(try create("@bob:t") == .differsOnlyByCase)
        #expect(try create("@Bob:t") == nil)
    }

    @Test("A restore keeps later removals, pauses, secrets and stops, but no resumption")
    func restore() {
        var restored = RestoredChanges()
        for kept in [row("a"), row("b"), row("c", isPaused: true), row("d"), row("unchanged")] {
            restored.restore(fact(kept))
        }
        let removal = Fact.integrationSet(IntegrationSet(removing: row("a").id))
        let pause = fact(row("b", revision: 2, isPaused: true))
        let resumption = fact(row("c", revision: 2))
        let rotation = fact(row("d", revision: 2, secret: 1))
        let stop = Fact.agentsStopSet(AgentsStopSet(isStopped: true))
        for later in [removal, pause, resumption, rotation, fact(row("new")), stop] {
            restored.later(later)
        }
        let level = Fact.featureLevelSet(FeatureLevelSet(.lowest))
        let stillPaused = fact(row("c", revision: 2, isPaused: true))
        #expect(restored.control == [removal, pause, stillPaused, rotation, stop])
        restored.later(.agentsStopSet(AgentsStopSet(isStopped: false)))
        #expect(restored.control == [removal, pause, stillPaused, rotation])

        let afterGap = restored.controlFacts(pausingIntegrations: true, pausingExpiry: false)
        let paused = [
            row("d", revision: 2, isPaused: true, secret: 1), row("unchanged", isPaused: true),
        ]
        #expect(Set(afterGap) == Set([level, removal, pause, stillPaused] + paused.map(fact)))
    }
}
