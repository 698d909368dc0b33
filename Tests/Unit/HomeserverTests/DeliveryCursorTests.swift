import Homeserver
import MatrixModel
import Primitives
import TestLiterals
import Testing

/// Tests the compare-and-set command of delivery cursors.
@Suite("Delivery cursor")
struct DeliveryCursorTests {
    private let bot: UserID = "@bot:t.example"

    private func advance(to revision: UInt64, _ id: ByteString) -> Command.Action {
        var cursor = DeliveryCursor()
        cursor.revision = revision
        let event = GoldenDelivery.setAside
        cursor.pending = [.init(id: id, events: [event.location], failure: event.failure)]
        return .advanceDeliveryCursor(AdvanceDeliveryCursor(userID: bot, cursor: cursor))
    }

    @Test("Only one writer commits each revision, and its retry appends nothing")
    func compareAndSet() throws {
        var leader = try Leader(withAccount: bot)
        #expect(try leader.run(advance(to: 1, "new")).facts?.count == 1)
        #expect(try leader.run(advance(to: 1, "new")).repeated == .done)
        #expect(try leader.run(advance(to: 1, "deposed")).rejection == .changedMeanwhile)
        #expect(try leader.run(advance(to: 3, "ahead")).rejection == .changedMeanwhile)
        #expect(try leader.reader.deliveryCursor(of: bot)?.pending.first?.id == "new")
    }

    @Test("A repair sets events aside or deletes them, and the delivering node cannot undo it")
    func repair() throws {
        var leader = try Leader(withAccount: bot)
        _ = try leader.run(advance(to: 1, "failing"))
        _ = try leader.run(.repairDelivery(RepairDelivery(userID: bot, step: .skip)))
        #expect(try leader.run(advance(to: 2, "stale")).rejection == .changedMeanwhile)
        #expect(try leader.reader.setAsideEvent(0, of: bot) != nil)
        _ = try leader.run(.repairDelivery(RepairDelivery(userID: bot, step: .resend)))
        #expect(try leader.reader.deliveryCursor(of: bot)?.resending == 0..<1)
        _ = try leader.run(.repairDelivery(RepairDelivery(userID: bot, step: .discard)))
        #expect(try leader.reader.setAsideEvent(0, of: bot) == nil)
    }

    @Test("Deactivating the bot account deletes the cursor, and a late writer cannot restore it")
    func deactivation() throws {
        var leader = try Leader(withAccount: bot)
        _ = try leader.run(advance(to: 1, "first"))
        _ = try leader.run(.repairDelivery(RepairDelivery(userID: bot, step: .skip)))
        try leader.record([.accountDeactivated(AccountDeactivated(userID: bot, erased: false))])
        #expect(try leader.run(advance(to: 1, "late")).rejection?.status == 404)
        #expect(try leader.reader.deliveryCursor(of: bot) == nil)
        #expect(try leader.reader.setAsideEvent(0, of: bot) == nil)
    }
}
