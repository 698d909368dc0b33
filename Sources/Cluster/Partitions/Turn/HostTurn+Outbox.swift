import Homeserver
import KeyValue
import Keyspace
import Primitives
import Projections
import Raft

extension HostTurn {
    /// Hands over what partitions that lead here owe others, wherever those lead, and asks for keys.
    mutating func pump(
        _ partitions: [PartitionID],
        _ moment: Moment,
        _ output: inout HostOutput
    ) throws {
        report(&output)
        for source in partitions {
            guard with(source, { $0.isReady }) == true else { continue }
            let due = with(source) { $0.outbox.due } ?? []
            if !due.isEmpty {
                let most = with(source) { [settings] in
                    $0.outbox.mostUnderWay(
                        settings.messagesUnderWay,
                        inAll: settings.messagesUnderWayInAll
                    )
                }
                for target in due {
                    try deliver(from: source, to: target, atMost: most ?? 1, moment, &output)
                }
            }
            let group = settings.acknowledgedTogether
            for slot in with(source, { $0.outbox.takeAcknowledgements(of: group) }) ?? [] {
                try acknowledge(slot, from: source, moment, &output)
            }
            if source == .keys {
                try makeServerKeys(moment, &output)
            } else {
                try askForKeys(source, moment, &output)
            }
        }
    }

    /// Tells those who sent messages what became of them.
    private mutating func report(_ output: inout HostOutput) {
        let settled = output.settled
        output.settled = []
        for (delivery, target) in settled {
            if let token = delivery.token {
                output.answers.append(.command(token: token, .answered(.done, .zero)))
                continue
            }
            // The acknowledgement deletes the message: it must not be recorded before its effect.
            carryClock(from: target, to: delivery.source)
            let slot = OutboxSlot(target: target, sequence: delivery.sequence)
            with(delivery.source) { $0.delivered(slot, &output) }
            touch(delivery.source)
        }
        takeBack(&output)
    }

    /// Messages that were not folded come again.
    mutating func takeBack(_ output: inout HostOutput) {
        let refused = output.refused
        output.refused = []
        for (delivery, target) in refused {
            if let token = delivery.token {
                let outcome = CommandOutcome.unavailable(
                    "partition \(target) did not accept the command"
                )
                output.answers.append(.command(token: token, outcome))
                continue
            }
            let slot = OutboxSlot(target: target, sequence: delivery.sequence)
            with(delivery.source) { $0.outbox.takeBack(slot) }
        }
    }

    /// Hands a target what it may be given. One that leads nowhere gets it with a later tick.
    private mutating func deliver(
        from source: PartitionID,
        to target: PartitionID,
        atMost most: Int,
        _ moment: Moment,
        _ output: inout HostOutput
    ) throws {
        guard let lead = lead(of: target) else { return }
        for handed in with(source, { $0.outbox.handOver(to: target, atMost: most) }) ?? [] {
            var reader = ByteReader(handed.fact)
            let message = DeliverMessage(
                source: source,
                sequence: handed.sequence,
                after: handed.after,
                message: try Fact(from: &reader)
            )
            let command = Command(
                id: CommandID(high: UInt64(source.raw), low: handed.sequence),
                answerLifetime: 0,
                action: .deliverMessage(message)
            )
            if case .elsewhere(let leader) = lead {
                let slot = OutboxSlot(target: target, sequence: handed.sequence)
                let clock = with(source) { $0.clock.last } ?? .zero
                ask(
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
            let delivery = Delivery(source: source, sequence: handed.sequence)
            carryClock(from: source, to: target)
            let isHandled: Void? = try with(target) {
                try $0.handle(command, token: nil, delivery: delivery, moment, into: &output)
            }
            if isHandled == nil { output.refused.append((delivery, target)) }
            touch(target)
        }
    }

    private mutating func acknowledge(
        _ slot: OutboxSlot,
        from source: PartitionID,
        _ moment: Moment,
        _ output: inout HostOutput
    ) throws {
        let command = Command(
            id: CommandID(high: UInt64(slot.target.raw) | 1 << 32, low: slot.sequence),
            answerLifetime: 0,
            action: .acknowledgeOutbox(
                AcknowledgeOutbox(target: slot.target, upTo: slot.sequence)
            )
        )
        try with(source) { try $0.handle(command, token: nil, moment, into: &output) }
        touch(source)
    }

    /// The first keys there are belong to the server itself.
    private mutating func makeServerKeys(_ moment: Moment, _ output: inout HostOutput) throws {
        let asks = try with(.keys) { replica in
            guard moment.tick >= replica.asksForKeysFrom else { return false }
            return try replica.decider.lacksServerKeys()
        }
        guard asks == true else { return }
        with(.keys) { $0.asksForKeysFrom = moment.tick + 1 }
        let command = Command(
            id: CommandID(high: UInt64(PartitionID.keys.raw) | 2 << 32, low: moment.tick),
            answerLifetime: 0,
            action: .createKeys(CreateKeys(partition: .keys, count: settings.serverKeys))
        )
        try with(.keys) { try $0.handle(command, token: nil, moment, into: &output) }
        touch(.keys)
    }

    /// Asks the key partition's leader, wherever it is, for a block of keys. The block comes as a message
    /// of its outbox.
    private mutating func askForKeys(
        _ id: PartitionID,
        _ moment: Moment,
        _ output: inout HostOutput
    ) throws {
        guard id != .control else { return }
        guard let lead = lead(of: .keys) else { return }
        let low = settings.keysLow
        let isShort = try with(id) { replica in
            guard moment.tick >= replica.asksForKeysFrom else { return false }
            return try replica.decider.keysLeft() < low
        }
        guard isShort == true else { return }
        // Without an answer for so long, the request was dropped.
        with(id) { [settings] in $0.asksForKeysFrom = moment.tick + 2 * settings.parkedTicks }
        let command = Command(
            id: CommandID(high: UInt64(id.raw) | 2 << 32, low: moment.tick),
            answerLifetime: 0,
            action: .createKeys(CreateKeys(partition: id, count: settings.keyBlock))
        )
        if case .elsewhere(let leader) = lead {
            let clock = with(id) { $0.clock.last } ?? .zero
            ask(
                leader,
                .command(command),
                about: .keys,
                after: clock,
                for: .keyBlock(id),
                &output
            )
            return
        }
        try with(.keys) { try $0.handle(command, token: nil, moment, into: &output) }
        touch(.keys)
    }
}

extension PartitionReplica {
    mutating func giveUp(_ tick: UInt64, after ticks: UInt64, _ output: inout HostOutput) {
        // A message of another partition waits for as long as it takes: others are behind it.
        func isLate(_ one: DeferredCommand) -> Bool {
            one.delivery == nil && one.until == nil && tick - one.sinceTick >= ticks
        }
        let late = deferred.filter(isLate)
        guard !late.isEmpty else { return }
        for one in late {
            answer(
                one.token,
                .unavailable("a required encryption key is not available yet"),
                &output
            )
        }
        deferred.removeAll(where: isLate)
    }
}
