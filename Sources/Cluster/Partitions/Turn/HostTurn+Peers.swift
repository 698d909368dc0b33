import Homeserver
import KeyValue
import MatrixModel
import Primitives
import Raft

/// Commands, receipts and messages for partitions that lead on other nodes. They take one hop: whoever
/// is asked and does not lead says so.
extension HostTurn {
    enum Lead: Sendable {
        case here
        case elsewhere(LeaderElsewhere)
    }

    /// Where a partition takes something on; nil where nobody does, as far as is known here.
    mutating func lead(of partition: PartitionID) -> Lead? {
        if isReady(partition) { return .here }
        return leaderElsewhere(of: partition).map { .elsewhere($0) }
    }

    /// Nil where a partition leads here, or nobody knows who leads. Where the replica here is out of
    /// service, the leader is known by its pulses.
    mutating func leaderElsewhere(of partition: PartitionID) -> LeaderElsewhere? {
        guard hasReplica(of: partition) else { return watch.leader(of: partition) }
        return with(partition) { $0.leaderElsewhere } ?? nil
    }

    // MARK: Asking

    /// Hands what a client here asks to the leader of a partition, if that is known to be elsewhere.
    mutating func forward(
        _ content: ForwardedRequest.Content,
        to partition: PartitionID,
        after clock: HybridTimestamp,
        _ token: UInt64,
        _ output: inout HostOutput
    ) -> Bool {
        guard let leader = leaderElsewhere(of: partition) else { return false }
        let asker = PeerRequests.Asker.gateway(token: token)
        ask(leader, content, about: partition, after: clock, for: asker, &output)
        return true
    }

    /// Sends something to the leader of a partition. What becomes of it comes back as an input, or is
    /// given up.
    mutating func ask(
        _ leader: LeaderElsewhere,
        _ content: ForwardedRequest.Content,
        about partition: PartitionID,
        after clock: HybridTimestamp,
        for asker: PeerRequests.Asker,
        _ output: inout HostOutput
    ) {
        if case .gateway(let token) = asker, requests.clientCount >= settings.requestsMax {
            let why = "too many requests to other nodes are in flight"
            output.answers.append(.command(token: token, .unavailable(why)))
            return
        }
        let number = numbers.take()
        requests.add(
            PeerRequests.Sent(asker: asker, leader: leader, sinceTick: tick),
            as: number,
            about: partition
        )
        let request = PeerRequest(
            from: leader.asker,
            number: number,
            ForwardedRequest(partition: partition, clock: clock, content)
        )
        output.peerMessages.append((leader.replica.node, .request(request)))
    }

    /// A leader elsewhere says what became of something.
    mutating func take(_ told: PeerOutcome, _ moment: Moment, _ output: inout HostOutput) {
        guard let sent = requests.take(told.number, about: told.partition) else { return }
        let (clock, outcome) = (told.outcome.clock, told.outcome.outcome)
        guard admits(clock, of: sent.leader.replica, told.partition, moment, &output) else {
            return giveUp(sent, &output)
        }
        switch sent.asker {
        case .gateway(let token):
            // The gateway's goes past it before its client hears of anything.
            output.clock = max(output.clock, clock)
            output.answers.append(.command(token: token, outcome))
        case .outbox(let source, let slot):
            guard case .answered = outcome else { return giveUp(sent, &output) }
            with(source) {
                // The acknowledgement deletes the message: it comes after its effect.
                $0.clock.observe(clock)
                $0.delivered(slot, &output)
            }
            touch(source)
        case .keyBlock:
            guard case .answered = outcome else { return giveUp(sent, &output) }
        }
    }

    /// Nobody will say what became of it: it may have happened.
    private mutating func giveUp(_ sent: PeerRequests.Sent, _ output: inout HostOutput) {
        switch sent.asker {
        case .gateway(let token):
            output.answers.append(.command(token: token, .outcomeUnknown))
        case .outbox(let source, let slot): with(source) { $0.outbox.takeBack(slot) }
        case .keyBlock(let partition):
            with(partition) { [tick] in $0.asksForKeysFrom = min($0.asksForKeysFrom, tick + 1) }
        }
    }

    /// Gives up what nobody has answered for long.
    mutating func giveUpLateRequests(_ output: inout HostOutput) {
        for sent in requests.takeLate(tick, after: settings.answerTicks) { giveUp(sent, &output) }
    }

    /// Gives up what was asked of those who lead no more.
    mutating func giveUpAbandonedRequests(
        about partitions: Set<PartitionID>,
        _ output: inout HostOutput
    ) {
        guard requests.isWaiting else { return }
        for partition in partitions.sorted() where requests.isWaiting(for: partition) {
            let leads = with(partition) { $0.raft.leader != .none } ?? true
            // While nobody is known to lead, whoever was asked may still answer.
            guard leads else { continue }
            let leader = leaderElsewhere(of: partition)
            for sent in requests.takeAbandoned(partition, by: leader) { giveUp(sent, &output) }
        }
    }

    // MARK: Answering

    /// Has a partition that leads here decide what another node asks.
    mutating func take(
        _ asked: PeerRequest,
        _ moment: Moment,
        _ output: inout HostOutput
    ) throws {
        let request = asked.request
        let partition = request.partition
        let token = numbers.take()
        requests.welcome(
            PeerRequests.Guest(node: asked.from, partition: partition, number: asked.number),
            as: token
        )
        let asker = ReplicaID(of: asked.from)
        guard admits(request.clock, of: asker, partition, moment, &output) else {
            let why = "the clock of node \(asked.from) is too far ahead"
            output.answers.append(.command(token: token, .unavailable(why)))
            return
        }
        let isTaken: Void?
        switch request.content {
        case .command(let command):
            var delivery: Delivery?
            if case .deliverMessage(let message) = command.action {
                delivery = Delivery(
                    source: message.source,
                    sequence: message.sequence,
                    token: token
                )
            }
            isTaken = try with(partition) {
                $0.clock.observe(request.clock)
                try $0.handle(
                    command,
                    token: delivery == nil ? token : nil,
                    delivery: delivery,
                    moment,
                    into: &output
                )
            }
        case .receipts(let set):
            isTaken = collect(set, for: partition, after: request.clock, token: token, &output)
        }
        touch(partition)
        guard isTaken == nil else { return }
        // Another replica may lead in its place.
        let why = "the remote node does not serve partition \(partition)"
        output.answers.append(.command(token: token, .unavailable(why)))
    }

    /// Takes out what is not for this node's gateway: what leaders here answered other nodes, and what
    /// reads of several partitions are made of.
    mutating func routeAnswers(_ output: inout HostOutput) {
        guard requests.hasGuests || !reads.isEmpty else { return }
        let answers = output.answers
        output.answers = []
        for answer in answers {
            switch answer {
            case .command(let token, let outcome) where AnswerTokens.isHosts(token):
                guard let guest = requests.dismiss(token) else { continue }
                let told = PeerOutcome(
                    guest.partition,
                    number: guest.number,
                    ForwardedOutcome(clock: output.clock, outcome: outcome)
                )
                output.peerMessages.append((guest.node, .outcome(told)))
            case .read(let number, let index) where AnswerTokens.isHosts(number):
                settleRound(number, isReached: index != nil, &output)
            default: output.answers.append(answer)
            }
        }
    }
}

extension PartitionReplica {
    var leaderElsewhere: LeaderElsewhere? {
        guard !raft.isLeader, raft.leader != .none else { return nil }
        return LeaderElsewhere(replica: raft.leader, term: raft.term, asker: raft.id.node)
    }
}
