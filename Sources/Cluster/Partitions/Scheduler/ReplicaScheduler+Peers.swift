import Homeserver
import KeyValue
import MatrixModel
import Primitives
import Raft

/// Forwards commands, receipts and outbox messages to leaders on other nodes. A request takes one
/// hop: a node that receives it and does not lead reports that instead of forwarding it.
extension ReplicaScheduler {
    enum LeaderLocation: Sendable {
        case here
        case elsewhere(RemoteLeader)
    }

    /// Returns where a partition's leader is, or `nil` if no leader is known.
    mutating func lead(of partition: PartitionID) -> LeaderLocation? {
        if isReady(partition) { return .here }
        return remoteLeader(of: partition).map { .elsewhere($0) }
    }

    /// Returns the partition's leader on another node, or `nil` if the leader is local or unknown.
    /// If the local replica is out of service, the leader is known from its heartbeats.
    mutating func remoteLeader(of partition: PartitionID) -> RemoteLeader? {
        guard hasReplica(of: partition) else { return peerTracker.leader(of: partition) }
        return with(partition) { $0.remoteLeader } ?? nil
    }

    // MARK: Outbound requests

    /// Forwards a local client's request if the partition's leader is known to be on another node.
    /// Returns whether it is.
    mutating func forward(
        _ content: ForwardedRequest.Content,
        to partition: PartitionID,
        after clock: HybridTimestamp,
        _ token: UInt64,
        _ output: inout SchedulerOutput
    ) -> Bool {
        guard let leader = remoteLeader(of: partition) else { return false }
        let requester = PeerRequests.Requester.gateway(token: token)
        sendRequest(leader, content, about: partition, after: clock, for: requester, &output)
        return true
    }

    /// Sends a request to a partition's leader. The outcome arrives as an input, or the request is
    /// abandoned.
    mutating func sendRequest(
        _ leader: RemoteLeader,
        _ content: ForwardedRequest.Content,
        about partition: PartitionID,
        after clock: HybridTimestamp,
        for requester: PeerRequests.Requester,
        _ output: inout SchedulerOutput
    ) {
        if case .gateway(let token) = requester, requests.clientCount >= settings.requestsMax {
            let reason = "too many requests to other nodes are in flight"
            output.responses.append(.command(token: token, .unavailable(reason)))
            return
        }
        let number = numbers.take()
        requests.add(
            PeerRequests.Sent(requester: requester, leader: leader, sinceTick: tick),
            as: number,
            about: partition
        )
        let request = PeerRequest(
            from: leader.requester,
            number: number,
            ForwardedRequest(partition: partition, clock: clock, content)
        )
        output.peerMessages.append((leader.replica.node, .request(request)))
    }

    /// Processes an outcome from a remote leader.
    mutating func take(
        _ peerOutcome: PeerOutcome,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) {
        guard let sent = requests.take(peerOutcome.number, about: peerOutcome.partition) else {
            return
        }
        let (clock, outcome) = (peerOutcome.outcome.clock, peerOutcome.outcome.outcome)
        guard !recovery.rejects(sent.leader.replica.node),
            admits(clock, of: sent.leader.replica, peerOutcome.partition, reading, &output)
        else {
            return giveUp(sent, &output)
        }
        switch sent.requester {
        case .gateway(let token):
            // The gateway's clock must advance past this timestamp before its client receives a
            // response.
            output.clock = max(output.clock, clock)
            output.responses.append(.command(token: token, outcome))
        case .outbox(let source, let slot):
            guard case .completed = outcome else { return giveUp(sent, &output) }
            with(source) {
                // The acknowledgement deletes the message, so it must be timestamped after the
                // message's effect.
                $0.clock.observe(clock)
                $0.delivered(slot, &output)
            }
            touch(source)
        case .keyBlock:
            guard case .completed = outcome else { return giveUp(sent, &output) }
        }
    }

    /// Abandons a request whose outcome will never be known. It may have taken effect.
    private mutating func giveUp(_ sent: PeerRequests.Sent, _ output: inout SchedulerOutput) {
        switch sent.requester {
        case .gateway(let token):
            output.responses.append(.command(token: token, .outcomeUnknown))
        case .outbox(let source, let slot): with(source) { $0.outbox.requeue(slot) }
        case .keyBlock(let partition):
            with(partition) { [tick] in $0.nextKeyRequestTick = min($0.nextKeyRequestTick, tick + 1)
            }
        }
    }

    /// Abandons the requests that have timed out.
    mutating func giveUpLateRequests(_ output: inout SchedulerOutput) {
        for sent in requests.takeLate(tick, after: settings.responseTicks) { giveUp(sent, &output) }
    }

    /// Abandons the requests sent to replicas that no longer lead.
    mutating func giveUpAbandonedRequests(
        about partitions: [PartitionID],
        _ output: inout SchedulerOutput
    ) {
        guard requests.isWaiting else { return }
        for partition in partitions where requests.isWaiting(for: partition) {
            let leads = with(partition) { $0.raft.leader != .none } ?? true
            // While no leader is known, the former leader may still respond.
            guard leads else { continue }
            let leader = remoteLeader(of: partition)
            for sent in requests.takeAbandoned(partition, by: leader) { giveUp(sent, &output) }
        }
    }

    // MARK: Inbound requests

    /// Passes another node's request to the partition led here.
    mutating func take(
        _ peerRequest: PeerRequest,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws {
        let request = peerRequest.request
        let level = request.requiredLevel
        #if TEST_FEATURE_LEVEL
        // The release that this build imitates could not decode the request, and would drop it.
        guard level <= settings.release.levels.upperBound else { return }
        #endif
        // The sender has checked the level, which the local control partition may not show yet.
        raiseFeatureLevel(to: level)
        let partition = request.partition
        let token = numbers.take()
        requests.addInbound(
            PeerRequests.InboundRequest(
                node: peerRequest.from,
                partition: partition,
                number: peerRequest.number
            ),
            as: token
        )
        let requester = ReplicaID(of: peerRequest.from)
        guard admits(request.clock, of: requester, partition, reading, &output) else {
            let reason = "the clock of node \(peerRequest.from) is too far ahead"
            output.responses.append(.command(token: token, .unavailable(reason)))
            return
        }
        let isTaken: Bool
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
            with(partition) { $0.clock.observe(request.clock) }
            if delivery == nil, hold(command, in: partition, token: token) { return }
            let own = delivery == nil ? token : nil
            isTaken = try decide(
                command,
                in: partition,
                token: own,
                delivery: delivery,
                reading,
                &output
            )
        case .receipts(let set):
            isTaken =
                collect(set, for: partition, after: request.clock, token: token, &output) != nil
        }
        touch(partition)
        guard !isTaken else { return }
        // Another replica may have become leader in its place.
        let reason = "the remote node does not serve partition \(partition)"
        output.responses.append(.command(token: token, .unavailable(reason)))
    }

    /// Removes and routes the responses that are not for this node's gateway: outcomes for other
    /// nodes, and the ReadIndex rounds that make up reads.
    mutating func routeResponses(_ output: inout SchedulerOutput) {
        guard requests.hasInbound || !reads.isEmpty else { return }
        let answers = output.responses
        output.responses = []
        for answer in answers {
            switch answer {
            case .command(let token, let outcome) where ResponseTokens.isSchedulerToken(token):
                guard let inbound = requests.removeInbound(token) else { continue }
                let peerOutcome = PeerOutcome(
                    inbound.partition,
                    number: inbound.number,
                    ForwardedOutcome(clock: output.clock, outcome: outcome)
                )
                output.peerMessages.append((inbound.node, .outcome(peerOutcome)))
            case .read(let number, let index) where ResponseTokens.isSchedulerToken(number):
                settleRound(number, isReached: index != nil, &output)
            default: output.responses.append(answer)
            }
        }
    }
}

extension PartitionReplica {
    var remoteLeader: RemoteLeader? {
        guard !raft.isLeader, raft.leader != .none else { return nil }
        return RemoteLeader(replica: raft.leader, term: raft.term, requester: raft.id.node)
    }
}
