import Homeserver
import KeyValue
import MatrixModel
import Primitives
import Projections
import Raft

/// A buffer that merges a partition's read receipts into one log entry. Every reader of a busy room
/// sends a receipt for each message, and only each reader's furthest receipt matters.
struct CollectedReceipts: Sendable {
    /// The number of receipts at which the buffer is written without further delay.
    static var countMax: Int { 1_024 }

    private struct ReceiptKey: Hashable, Sendable {
        var room: Int
        var user: UserID
        var type: ByteString
        var thread: ByteString
    }

    /// The receipts by room, in arrival order.
    private(set) var sets: [ReceiptsSet] = []
    private(set) var tokens: [UInt64] = []
    private(set) var count = 0
    private var rooms: [RoomID: Int] = [:]
    private var indexes: [ReceiptKey: Int] = [:]

    var isEmpty: Bool { sets.isEmpty }

    mutating func add(_ set: ReceiptsSet, _ token: UInt64) {
        tokens.append(token)
        let room = rooms[set.roomID] ?? sets.count
        if room == sets.count {
            rooms[set.roomID] = room
            sets.append(ReceiptsSet(roomID: set.roomID, receipts: []))
        }
        for receipt in set.receipts {
            let key = ReceiptKey(
                room: room,
                user: receipt.userID,
                type: receipt.type,
                thread: receipt.thread
            )
            if let known = indexes[key] {
                // A slower device must not move the user's receipt backwards.
                guard sets[room].receipts[known].position <= receipt.position else { continue }
                sets[room].receipts[known] = receipt
            } else {
                indexes[key] = sets[room].receipts.count
                sets[room].receipts.append(receipt)
                count += 1
            }
        }
    }
}

extension PartitionReplica {
    /// Buffers receipts for the next receipts entry. Returns whether they were accepted.
    mutating func collect(
        _ set: ReceiptsSet,
        token: UInt64,
        into output: inout SchedulerOutput
    ) -> Bool {
        guard isReady, !awaitsRecovery else {
            respond(
                token,
                .unavailable("partition \(id) has no ready leader on this node"),
                &output
            )
            return false
        }
        do {
            if let refusal = try decider.space.receiptRejection ?? decider.rejection(of: set) {
                respond(token, .rejected(refusal), &output)
                return false
            }
        } catch {
            respond(token, .unavailable("partition \(id) cannot read the room"), &output)
            return false
        }
        receipts.add(set, token)
        return true
    }

    /// Proposes the buffered receipts as one entry, at most once every `ticks`. The first receipt
    /// after an idle period is proposed in the iteration in which it arrives, and those that follow
    /// soon wait for the next entry. Returns whether receipts remain buffered.
    mutating func writeReceipts(
        every ticks: UInt64,
        _ reading: ClockReading,
        into output: inout SchedulerOutput
    ) throws -> Bool {
        guard !receipts.isEmpty else { return false }
        if let last = receiptsTick, reading.tick < last + ticks,
            receipts.count < CollectedReceipts.countMax
        {
            return true
        }
        guard isReady else { return true }
        let merged = receipts
        receipts = CollectedReceipts()
        receiptsTick = reading.tick
        let proposal = Proposal(
            facts: merged.sets.map { .receiptsSet($0) },
            result: .done,
            tokens: merged.tokens
        )
        try propose(proposal, at: raft.last.index.next, reading, into: &output)
        return false
    }
}
