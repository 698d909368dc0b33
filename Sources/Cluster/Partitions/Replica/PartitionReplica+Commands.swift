import Homeserver
import KeyValue
import MatrixModel
import MessageLog
import Primitives
import Projections
import Raft

/// The facts for one log entry, with the requesters that wait for its result.
struct Proposal: Sendable {
    var facts: [Fact]
    var result: CommandResult
    /// The tokens to respond to. There are several if multiple requests are merged into one entry.
    var tokens: [UInt64]
    /// The outbox message of another partition that caused the proposal, if any.
    var origin: Delivery?
    /// The account whose share of the outbox the proposal uses, if any.
    var account: ByteString?
}

extension Fact {
    fileprivate var queuesMessage: Bool { if case .outboxQueued = self { true } else { false } }
}

extension MatrixError {
    /// The command needs keys or outbox space that only an unavailable partition can provide.
    static let dependsOnUnavailablePartition = MatrixError(
        .unknown,
        "This change affects a part of the server that is unavailable. Try again later.",
        status: 503,
        fields: [JSONValue.Member("retry_after_ms", 10_000)]
    )
}

extension PartitionReplica {
    /// Decides a command and proposes the resulting facts in one atomic step.
    ///
    /// Requests go through `ReplicaScheduler.decide`, because an obstacle depends on all partitions.
    mutating func handle(
        _ command: Command,
        _ token: UInt64?,
        _ delivery: Delivery?,
        _ obstacle: RemovalObstacle?,
        _ reading: ClockReading,
        into output: inout SchedulerOutput
    ) throws {
        guard isReady, !awaitsRecovery, try !decider.isClosed(to: command.action) else {
            respond(
                token,
                .unavailable("partition \(id) has no ready leader on this node"),
                &output
            )
            if let delivery { refused(delivery, &output) }
            return
        }
        if let delivery, deferBehindEarlierDelivery(command, delivery, reading, &output) { return }
        guard !firesEarly(command, reading) else {
            return respond(token, .rejected(.forbidden("The delay has not passed")), &output)
        }
        if uploadFence.isPaused(at: reading.tick), case .storeMedia = command.action {
            return respond(token, .unavailable("new voters are copying uploaded files"), &output)
        }
        decider.featureLevel = featureLevel
        let next = raft.last.index.next
        let context = DecisionContext(
            now: reading.wallTime,
            logTime: max(reading.wallTime, clock.last.wallTime),
            nextIndex: next,
            visible: visible
        )
        decider.random.reseed(reading.entropy)
        commandObserver?(command)
        defer { commandObserver?(nil) }
        if let obstacle {
            // A repeated command still receives its result, and one that must wait is checked again.
            var trial = decider
            if case .append = try trial.decide(command, context) {
                let outcome =
                    raft.isStillFollowed ? obstacle.outcome : .unavailable(obstacle.reason)
                return respond(token, outcome, &output)
            }
        }
        switch try decide(command, context) {
        case .rejected(let error):
            // A rejection is not confirmed by a quorum, so it must not be based on a stale state
            // store.
            respond(
                token,
                raft.isStillFollowed
                    ? .rejected(error)
                    : .unavailable("the leader of partition \(id) may have changed"),
                &output
            )
            // A message is rejected only if an earlier one is missing. It must be resent so that it
            // is not lost too.
            if let delivery { refused(delivery, &output) }
        case .repeated(let known, let after):
            if case .restartDelayedEvent(let restart) = command.action {
                return restartTimer(restart.id, token: token, reading)
            }
            repeats.append(
                RepeatedCommand(token: token, delivery: delivery, result: known, after: after)
            )
            releaseRepeats(reading, &output)
        case .wait(let index):
            deferred.append(
                DeferredCommand(
                    command: command,
                    token: token,
                    until: index,
                    sinceTick: reading.tick,
                    delivery: delivery
                )
            )
        case .parked:
            deferred.append(
                DeferredCommand(
                    command: command,
                    token: token,
                    until: nil,
                    sinceTick: reading.tick,
                    delivery: delivery
                )
            )
        case .append(let facts, let known):
            let proposal = Proposal(
                facts: facts,
                result: known,
                tokens: token.map { [$0] } ?? [],
                origin: delivery,
                account: facts.contains(where: \.queuesMessage)
                    ? command.action.payload.account : nil
            )
            try propose(proposal, at: next, reading, into: &output)
        }
    }

    /// Decides a command, and rejects it if it would add a message to a full outbox queue, or
    /// beyond its account's share of a queue.
    ///
    /// Commands that may use the disk reserve may also exceed this limit. They revoke access, or
    /// they deliver a message that another partition has already committed.
    private mutating func decide(_ command: Command, _ context: DecisionContext) throws -> Decision
    {
        if case .queueToDevice(let queued) = command.action {
            // The decider rejects the command, because a retry must still receive its result.
            decider.isToDeviceQuotaExhausted = outbox.isToDeviceQuotaExhausted(
                of: ByteString(queued.send.sender),
                for: queued.partition
            )
            return try decider.decide(command, context)
        }
        guard outbox.hasClosedTargets else { return try decider.decide(command, context) }
        var action = command.action
        if case .notifying(let wrapper) = action { action = wrapper.action }
        if case .audited(let audited) = action { action = audited.action }
        let account = command.action.payload.account
        guard outbox.hasClosedTargets(for: account), !action.isAllowedOnLowDisk else {
            return try decider.decide(command, context)
        }
        // Only the facts show the targets. Restoring a copy undoes the decision without the pause
        // that `discardSpeculativeState` would impose on all other commands.
        var before = decider
        let decision = try decider.decide(command, context)
        guard case .append(let facts, _) = decision else { return decision }
        for case .outboxQueued(let message) in facts
        where outbox.refuses(message, of: account) {
            // Random bytes must not be used twice.
            before.random = decider.random
            decider = before
            return .rejected(.dependsOnUnavailablePartition)
        }
        return decision
    }

    /// Preserves the order of messages from one partition: while one waits for a key or a row,
    /// later ones wait too. Returns whether the message was deferred.
    private mutating func deferBehindEarlierDelivery(
        _ command: Command,
        _ delivery: Delivery,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) -> Bool {
        let others = deferred.indices.filter { deferred[$0].delivery?.source == delivery.source }
        guard let last = others.last else { return false }
        let same = others.first { deferred[$0].delivery?.sequence == delivery.sequence }
        if let same, let known = deferred[same].delivery {
            // The earlier sender has timed out or is no longer the leader.
            refused(known, &output)
            deferred[same].delivery = delivery
        } else {
            deferred.append(
                DeferredCommand(
                    command: command,
                    token: nil,
                    until: deferred[last].until,
                    sinceTick: reading.tick,
                    delivery: delivery
                )
            )
        }
        return true
    }

    mutating func propose(
        _ proposal: Proposal,
        at next: LogIndex,
        _ reading: ClockReading,
        into output: inout SchedulerOutput
    ) throws {
        let facts = proposal.facts
        if let fact = facts.first(where: { $0.requiredLevel > featureLevel }) {
            try discardSpeculativeState()
            let error = MatrixError.needsFinalization(fact.requiredLevel, at: featureLevel)
            return refuse(proposal, .rejected(error), &output)
        }
        // A leader applies its own facts without decoding them, so nothing else would stop it from
        // running above its release's level.
        for case .featureLevelSet(let fact) in facts where fact.level > release.levels.upperBound {
            try discardSpeculativeState()
            let text =
                "The leader of partition \(id) does not support feature level \(fact.level). "
                + "Upgrade or stop that node, then run `warbler cluster finalize` again."
            return refuse(proposal, .rejected(.forbidden(text)), &output)
        }
        // An entry with more facts could not be decoded. This can happen for an account in tens of
        // thousands of rooms.
        guard facts.count <= EntryBody.factsMax else {
            try discardSpeculativeState()
            let text =
                "The request is too large: it would make more than \(EntryBody.factsMax) changes"
            refuse(proposal, .rejected(.tooLarge(text)), &output)
            return
        }
        let stamp = clock.next(now: reading.wallTime)
        let payload = EntryEnvelope.encode(clock: stamp) { EntryBody.encode(facts, into: &$0) }
        guard payload.count <= PeerMessage.entryBytesMax else {
            try discardSpeculativeState()
            let text = "The request is too large: its log entry would have \(payload.count) bytes"
            refuse(proposal, .rejected(.tooLarge(text)), &output)
            return
        }
        do throws(ProposeError) {
            let assigned = try raft.propose([payload])
            precondition(assigned.first == next, "Raft assigned an unexpected index to the entry")
            pending[next] = PendingCommand(
                tokens: proposal.tokens,
                term: assigned.term,
                result: proposal.result,
                origin: proposal.origin,
                account: proposal.account
            )
            locallyProposed[next] = (assigned.term, facts, stamp)
            output.hasProposals = true
            for case .mediaStored in facts { uploadFence.lastUpload = next }
        } catch {
            try discardSpeculativeState()
            refuse(proposal, .unavailable("partition \(id): \(error)"), &output)
        }
    }

    private func refuse(
        _ proposal: Proposal,
        _ outcome: CommandOutcome,
        _ output: inout SchedulerOutput
    ) {
        for token in proposal.tokens { respond(token, outcome, &output) }
        if let origin = proposal.origin { refused(origin, &output) }
    }

    func respond(_ token: UInt64?, _ outcome: CommandOutcome, _ output: inout SchedulerOutput) {
        if let token { output.responses.append(.command(token: token, outcome)) }
    }

    /// Responds immediately if no other partition is affected, otherwise when all affected
    /// partitions have applied their messages.
    mutating func respondOncePropagated(_ one: PropagatingResult, _ output: inout SchedulerOutput) {
        guard one.waitingFor.isEmpty else { return propagating.append(one) }
        respond(one.token, .completed(one.result, one.index), &output)
    }

    /// Responds to duplicate commands whose original entry is applied. The command's messages to
    /// other partitions, from this leader or the previous one, may still be undelivered, so the
    /// response waits for everything now in the outbox. Only a change to a room waits for other
    /// regions, because the next sync must show a new membership.
    mutating func releaseRepeats(_ reading: ClockReading, _ output: inout SchedulerOutput) {
        guard !repeats.isEmpty else { return }
        for one in repeats where one.after <= applied {
            if let delivery = one.delivery { settled(delivery, &output) }
            guard let token = one.token else { continue }
            let changesRoom =
                switch one.result {
                case .event, .room: true
                default: false
                }
            let pendingResult = PropagatingResult(
                token: token,
                result: one.result,
                index: max(one.after, applied),
                waitingFor: outbox.lastPendingSlots(includingDistant: changesRoom),
                sinceTick: reading.tick
            )
            respondOncePropagated(pendingResult, &output)
        }
        repeats.removeAll { $0.after <= applied }
    }

    /// Reports to the scheduler that a message from another partition's outbox is fully processed.
    func settled(_ delivery: Delivery, _ output: inout SchedulerOutput) {
        output.settled.append((delivery, id))
    }

    /// Reports to the scheduler that a message was not applied and must be resent.
    func refused(_ delivery: Delivery, _ output: inout SchedulerOutput) {
        output.refused.append((delivery, id))
    }

    /// Whether a deferred command can be retried once this iteration's rows are written.
    var hasDueAfterWriting: Bool {
        keyBlockApplied || deferred.contains { ($0.until ?? .zero) <= applied && $0.until != nil }
    }

    /// Removes and returns the deferred commands that can be retried.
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

    /// Takes the replica out of service and responds to all waiting requests.
    consuming func retire(_ output: inout SchedulerOutput) {
        stepDown(&output)
        for token in raft.abandonReads() + reads.map(\.token) {
            finishReadIndex(token, nil, &output)
        }
    }

    /// Ends leadership and responds to all waiting requests. Commands in flight may or may not take
    /// effect.
    mutating func stepDown(_ output: inout SchedulerOutput) {
        for (_, one) in pending.sorted(by: { $0.key < $1.key }) {
            for token in one.tokens { respond(token, .outcomeUnknown, &output) }
            if let origin = one.origin { refused(origin, &output) }
        }
        for token in receipts.tokens { respond(token, .unavailable("the leader changed"), &output) }
        receipts = CollectedReceipts()
        for (_, token) in held { respond(token, .unavailable("the leader changed"), &output) }
        held = []
        for one in deferred {
            respond(one.token, .unavailable("the leader changed"), &output)
            if let delivery = one.delivery { refused(delivery, &output) }
        }
        for one in repeats {
            respond(one.token, .outcomeUnknown, &output)
            if let delivery = one.delivery { refused(delivery, &output) }
        }
        for one in propagating {
            respond(one.token, .completed(one.result, one.index), &output)
        }
        pending = [:]
        locallyProposed = [:]
        deferred = []
        repeats = []
        propagating = []
        nextKeyRequestTick = 0
        uploadFence = UploadFence()
        leaderTerm = nil
        stopLeading()
    }
}
