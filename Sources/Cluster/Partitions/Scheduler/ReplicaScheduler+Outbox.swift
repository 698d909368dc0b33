import Homeserver
import KeyValue
import MatrixModel
import Primitives
import Projections
import Raft

/// Delivers outbox messages between partitions and requests keys from the key partition.
extension ReplicaScheduler {
    /// Sends the outbox messages of partitions led here to their targets' leaders, local or remote,
    /// and requests keys.
    mutating func pump(
        _ partitions: [PartitionID],
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws {
        report(&output)
        for source in partitions {
            guard with(source, { $0.isReady }) == true else { continue }
            let due = with(source) { $0.outbox.due } ?? []
            if !due.isEmpty {
                let most = with(source) { [settings] in
                    $0.outbox.inFlightLimit(
                        settings.messagesInFlight,
                        inAll: settings.messagesInFlightTotal
                    )
                }
                for target in due {
                    try deliver(from: source, to: target, atMost: most ?? 1, reading, &output)
                }
            }
            let group = settings.acknowledgementBatchSize
            for slot in with(source, { $0.outbox.takeAcknowledgements(of: group) }) ?? [] {
                try acknowledge(slot, from: source, reading, &output)
            }
            if source == .keys {
                try makeServerKeys(reading, &output)
            } else {
                try requestKeys(source, reading, &output)
            }
        }
    }

    /// Reports the outcomes of messages to their senders.
    private mutating func report(_ output: inout SchedulerOutput) {
        let settled = output.settled
        output.settled = []
        for (delivery, target) in settled {
            if let token = delivery.token {
                output.responses.append(.command(token: token, .completed(.done, .zero)))
                continue
            }
            // The acknowledgement deletes the message, so it must be timestamped after the
            // message's effect.
            carryClock(from: target, to: delivery.source)
            let slot = OutboxSlot(target: target, sequence: delivery.sequence)
            with(delivery.source) { $0.delivered(slot, &output) }
            touch(delivery.source)
        }
        requeueRefused(&output)
    }

    /// Schedules messages that were not applied to be resent.
    mutating func requeueRefused(_ output: inout SchedulerOutput) {
        let refused = output.refused
        output.refused = []
        for (delivery, target) in refused {
            if let token = delivery.token {
                let outcome = CommandOutcome.unavailable(
                    "partition \(target) did not accept the command"
                )
                output.responses.append(.command(token: token, outcome))
                continue
            }
            let slot = OutboxSlot(target: target, sequence: delivery.sequence)
            with(delivery.source) { $0.outbox.requeue(slot) }
        }
    }

    /// Sends a target as many messages as the limit allows. If the target has no known leader, a
    /// later tick retries.
    private mutating func deliver(
        from source: PartitionID,
        to target: PartitionID,
        atMost most: Int,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws {
        guard let lead = lead(of: target) else { return }
        for outgoing in with(source, { $0.outbox.dispatch(to: target, atMost: most) }) ?? [] {
            let encoded =
                try outgoing.fact
                ?? with(source) {
                    try $0.projector.outboxMessage(for: target, sequence: outgoing.sequence) ?? []
                }
            // The read has taken the replica out of service.
            guard let encoded else { return }
            var reader = ByteReader(encoded)
            let fact: Fact
            do throws(DecodeError) { fact = try Fact(from: &reader) } catch {
                let subject = "A message in the outbox of partition \(source)"
                throw UnsupportedFormat(error, in: subject) ?? error
            }
            let message = DeliverMessage(
                source: source,
                sequence: outgoing.sequence,
                after: outgoing.after,
                message: fact
            )
            let command = Command(
                id: CommandID(high: UInt64(source.raw), low: outgoing.sequence),
                resultLifetime: 0,
                action: .deliverMessage(message)
            )
            if case .elsewhere(let leader) = lead {
                let slot = OutboxSlot(target: target, sequence: outgoing.sequence)
                let clock = with(source) { $0.clock.last } ?? .zero
                sendRequest(
                    leader,
                    .command(command),
                    about: target,
                    after: clock,
                    for: .outbox(source, slot),
                    &output
                )
                #if PLANTED_BUGS
                if PlantedBug.outboxSettledEarly.isActive {
                    with(source) { $0.delivered(slot, &output) }
                }
                #endif
                continue
            }
            let delivery = Delivery(source: source, sequence: outgoing.sequence)
            carryClock(from: source, to: target)
            if try !decide(command, in: target, token: nil, delivery: delivery, reading, &output) {
                output.refused.append((delivery, target))
            }
        }
    }

    private mutating func acknowledge(
        _ slot: OutboxSlot,
        from source: PartitionID,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws {
        let command = Command(
            id: CommandID(high: UInt64(slot.target.raw) | 1 << 32, low: slot.sequence),
            resultLifetime: 0,
            action: .acknowledgeOutbox(
                AcknowledgeOutbox(target: slot.target, upTo: slot.sequence)
            )
        )
        guard !hold(command, in: source, token: nil) else { return }
        try decide(command, in: source, token: nil, reading, &output)
    }

    /// Creates the server keys if they do not exist. They are the first keys of a cluster.
    private mutating func makeServerKeys(
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws {
        let needsKeys = try with(.keys) { replica in
            replica.mayLackKeys = true
            guard reading.tick >= replica.nextKeyRequestTick else { return false }
            replica.mayLackKeys = try replica.decider.lacksServerKeys()
            return replica.mayLackKeys
        }
        guard needsKeys == true else { return }
        with(.keys) { $0.nextKeyRequestTick = reading.tick + 1 }
        let command = Command(
            id: CommandID(high: UInt64(PartitionID.keys.raw) | 2 << 32, low: reading.tick),
            resultLifetime: 0,
            action: .createKeys(CreateKeys(partition: .keys, count: settings.serverKeys))
        )
        try decide(command, in: .keys, token: nil, reading, &output)
    }

    /// Requests a block of keys from the key partition's leader, local or remote. The block arrives
    /// as a message from that partition's outbox.
    private mutating func requestKeys(
        _ id: PartitionID,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws {
        guard id != .control else { return }
        guard let lead = lead(of: .keys) else {
            with(id) { $0.mayLackKeys = true }
            return
        }
        // A region that is cut off receives no keys, and each of its new rooms needs one.
        let isRemote =
            topology.isMultiRegion && topology.goal(of: id) == .zone
            && topology.region(of: id) != topology.region(of: PartitionID.keys)
        let low = settings.keysLow * (isRemote ? 8 : 1)
        let isShort = try with(id) { replica in
            replica.mayLackKeys = true
            guard reading.tick >= replica.nextKeyRequestTick else { return false }
            replica.mayLackKeys = try replica.decider.keysLeft() < low
            return replica.mayLackKeys
        }
        guard isShort == true else { return }
        // If no response arrives within this time, the request was dropped.
        with(id) { [settings] in $0.nextKeyRequestTick = reading.tick + 2 * settings.parkedTicks }
        let command = Command(
            id: CommandID(high: UInt64(id.raw) | 2 << 32, low: reading.tick),
            resultLifetime: 0,
            action: .createKeys(CreateKeys(partition: id, count: settings.keyBlock))
        )
        if case .elsewhere(let leader) = lead {
            let clock = with(id) { $0.clock.last } ?? .zero
            sendRequest(
                leader,
                .command(command),
                about: .keys,
                after: clock,
                for: .keyBlock(id),
                &output
            )
            return
        }
        try decide(command, in: .keys, token: nil, reading, &output)
    }

    /// Decides a partition's deferred commands again, if their rows or keys have arrived.
    mutating func retry(
        _ id: PartitionID,
        keysArrived: Bool,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws {
        for due in with(id, { $0.takeDue(keysArrived: keysArrived) }) ?? [] {
            try decide(
                due.command,
                in: id,
                token: due.token,
                delivery: due.delivery,
                reading,
                &output
            )
        }
    }
}

extension PartitionReplica {
    /// Fails the commands that have waited for keys for at least `ticks`.
    ///
    /// - Parameter canGetKeys: Whether the key partition is reachable. If it is not, the commands
    ///   are rejected at once, so that the gateway does not retry them.
    mutating func giveUp(
        _ tick: UInt64,
        after ticks: UInt64,
        canGetKeys: Bool,
        _ output: inout SchedulerOutput
    ) {
        // A message from another partition never times out, because later messages are queued
        // behind it.
        func isLate(_ one: DeferredCommand) -> Bool {
            one.delivery == nil && one.until == nil
                && (!canGetKeys || tick - one.sinceTick >= ticks)
        }
        let late = deferred.filter(isLate)
        guard !late.isEmpty else { return }
        let outcome: CommandOutcome =
            canGetKeys
            ? .unavailable("a required encryption key is not available yet")
            : .rejected(.dependsOnUnavailablePartition)
        for one in late { respond(one.token, outcome, &output) }
        deferred.removeAll(where: isLate)
    }
}
