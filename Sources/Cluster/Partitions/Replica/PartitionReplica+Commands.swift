import Homeserver
import KeyValue
import Keyspace
import MatrixModel
import MessageLog
import Primitives
import Projections
import Raft

/// What is to become one entry, and who hears of it.
struct Proposal: Sendable {
    var facts: [Fact]
    var answer: CommandAnswer
    /// Who is to be answered: several where their wishes go into one entry.
    var tokens: [UInt64]
    /// The message of another partition that it comes from, if so.
    var origin: Delivery?
}

extension PartitionReplica {
    /// Decides a command and proposes what follows, in one breath (architecture 2.2).
    mutating func handle(
        _ command: Command,
        token: UInt64?,
        delivery: Delivery? = nil,
        _ moment: Moment,
        into output: inout HostOutput
    ) throws {
        guard isReady else {
            answer(token, .unavailable("partition \(id) has no ready leader on this node"), &output)
            if let delivery { refused(delivery, &output) }
            return
        }
        if let delivery, waitsItsTurn(command, delivery, moment, &output) { return }
        let next = raft.last.index.next
        let context = DecisionContext(
            now: moment.wallTime,
            recordTime: max(moment.wallTime, clock.last.wallTime),
            nextIndex: next,
            visible: visible
        )
        decider.random.stir(moment.entropy)
        commandObserver?(command)
        defer { commandObserver?(nil) }
        switch try decider.decide(command, context) {
        case .rejected(let error):
            // Nobody else has to agree to a refusal: it must not rest on rows that others have left behind.
            answer(
                token,
                raft.isStillFollowed
                    ? .rejected(error)
                    : .unavailable("the leader of partition \(id) may have changed"),
                &output
            )
            // A message is rejected only when one before it is missing: it must not be lost too.
            if let delivery { refused(delivery, &output) }
        case .repeated(let known, let after):
            repeats.append(
                RepeatedCommand(token: token, delivery: delivery, answer: known, after: after)
            )
            releaseRepeats(moment, &output)
        case .wait(let index):
            deferred.append(
                DeferredCommand(
                    command: command,
                    token: token,
                    until: index,
                    sinceTick: moment.tick,
                    delivery: delivery
                )
            )
        case .parked:
            deferred.append(
                DeferredCommand(
                    command: command,
                    token: token,
                    until: nil,
                    sinceTick: moment.tick,
                    delivery: delivery
                )
            )
        case .append(let facts, let known):
            let proposal = Proposal(
                facts: facts,
                answer: known,
                tokens: token.map { [$0] } ?? [],
                origin: delivery
            )
            try propose(proposal, at: next, moment, into: &output)
        }
    }

    /// Messages of one partition keep their order: while one waits for a key or a row, so do those
    /// behind it.
    private mutating func waitsItsTurn(
        _ command: Command,
        _ delivery: Delivery,
        _ moment: Moment,
        _ output: inout HostOutput
    ) -> Bool {
        let others = deferred.indices.filter { deferred[$0].delivery?.source == delivery.source }
        guard let last = others.last else { return false }
        let same = others.first { deferred[$0].delivery?.sequence == delivery.sequence }
        if let same, let known = deferred[same].delivery {
            // Whoever handed it over has given up waiting, or is not the leader any more.
            refused(known, &output)
            deferred[same].delivery = delivery
        } else {
            deferred.append(
                DeferredCommand(
                    command: command,
                    token: nil,
                    until: deferred[last].until,
                    sinceTick: moment.tick,
                    delivery: delivery
                )
            )
        }
        return true
    }

    mutating func propose(
        _ proposal: Proposal,
        at next: LogIndex,
        _ moment: Moment,
        into output: inout HostOutput
    ) throws {
        let facts = proposal.facts
        // An entry of more could not be read again: of an account in tens of thousands of rooms.
        guard facts.count <= EntryBody.factsMax else {
            try loseCount()
            let text =
                "The request is too large: it would make more than \(EntryBody.factsMax) changes"
            refuse(proposal, .rejected(.tooLarge(text)), &output)
            return
        }
        let retention = EntryBody.retention(of: facts)
        let stamp = clock.next(now: moment.wallTime)
        let payload = EntryEnvelope.encode(
            retention: retention == .kept ? .kept : .passing,
            clock: stamp
        ) { EntryBody.encode(facts, into: &$0) }
        guard payload.count <= PeerMessage.entryBytesMax else {
            try loseCount()
            let text = "The request is too large: its log entry would have \(payload.count) bytes"
            refuse(proposal, .rejected(.tooLarge(text)), &output)
            return
        }
        do throws(ProposeError) {
            let assigned = try raft.propose([payload])
            precondition(assigned.first == next, "a decision names the index its entry gets")
            pending[next] = PendingCommand(
                tokens: proposal.tokens,
                term: assigned.term,
                answer: proposal.answer,
                origin: proposal.origin
            )
            madeHere[next] = (assigned.term, facts, stamp)
        } catch {
            try loseCount()
            refuse(proposal, .unavailable("partition \(id): \(error)"), &output)
        }
    }

    private func refuse(
        _ proposal: Proposal,
        _ outcome: CommandOutcome,
        _ output: inout HostOutput
    ) {
        for token in proposal.tokens { answer(token, outcome, &output) }
        if let origin = proposal.origin { refused(origin, &output) }
    }

    func answer(_ token: UInt64?, _ outcome: CommandOutcome, _ output: inout HostOutput) {
        if let token { output.answers.append(.command(token: token, outcome)) }
    }

    /// Answers at once if no other partition needs to hear of it, else when all of them have.
    mutating func answerOnceSpread(_ one: SpreadingAnswer, _ output: inout HostOutput) {
        guard one.waitingFor.isEmpty else { return spreading.append(one) }
        answer(one.token, .answered(one.answer, one.index), &output)
    }

    /// Answers who asked for the same again. What it means for other partitions may still be on its way to
    /// them, from this leader or the one before: it is among all that they are owed by now.
    mutating func releaseRepeats(_ moment: Moment, _ output: inout HostOutput) {
        guard !repeats.isEmpty else { return }
        let owed = outbox.owed
        for one in repeats where one.after <= applied {
            if let delivery = one.delivery { settled(delivery, &output) }
            guard let token = one.token else { continue }
            let spread = SpreadingAnswer(
                token: token,
                answer: one.answer,
                index: max(one.after, applied),
                waitingFor: owed,
                sinceTick: moment.tick
            )
            answerOnceSpread(spread, &output)
        }
        repeats.removeAll { $0.after <= applied }
    }

    /// Tells the turn that a message of another partition's outbox needs no more work here.
    func settled(_ delivery: Delivery, _ output: inout HostOutput) {
        output.settled.append((delivery, id))
    }

    /// Tells the turn that a message was not folded here, and is to come again.
    func refused(_ delivery: Delivery, _ output: inout HostOutput) {
        output.refused.append((delivery, id))
    }

    /// Whether a deferred command may be decided again once this turn's rows are written.
    var hasDueAfterWriting: Bool {
        keyBlockFolded || deferred.contains { ($0.until ?? .zero) <= applied && $0.until != nil }
    }

    /// Takes out the deferred commands that may be decided again.
    mutating func takeDue(keysArrived: Bool) -> [DeferredCommand] {
        guard !deferred.isEmpty else { return [] }
        var due: [DeferredCommand] = []
        var rest: [DeferredCommand] = []
        for one in deferred {
            let isDue = one.until.map { $0 <= visible } ?? keysArrived
            if isDue { due.append(one) } else { rest.append(one) }
        }
        deferred = rest
        return due
    }

    /// Goes out of service: whoever waits for it is told.
    consuming func retire(_ output: inout HostOutput) {
        stepDown(&output)
        let waiting = raft.abandonReads() + reads.map(\.token)
        output.answers += waiting.map { .read(token: $0, nil) }
    }

    /// No longer leads: what was under way may or may not happen.
    mutating func stepDown(_ output: inout HostOutput) {
        for (_, one) in pending.sorted(by: { $0.key < $1.key }) {
            for token in one.tokens { answer(token, .outcomeUnknown, &output) }
            if let origin = one.origin { refused(origin, &output) }
        }
        for token in receipts.tokens { answer(token, .unavailable("the leader changed"), &output) }
        receipts = CollectedReceipts()
        for one in deferred {
            answer(one.token, .unavailable("the leader changed"), &output)
            if let delivery = one.delivery { refused(delivery, &output) }
        }
        for one in repeats {
            answer(one.token, .outcomeUnknown, &output)
            if let delivery = one.delivery { refused(delivery, &output) }
        }
        for one in spreading {
            answer(one.token, .answered(one.answer, one.index), &output)
        }
        pending = [:]
        madeHere = [:]
        deferred = []
        repeats = []
        spreading = []
        asksForKeysFrom = 0
        leadsIn = nil
        stopLeading()
    }
}
