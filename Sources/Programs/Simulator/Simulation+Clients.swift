import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Projections
import Queries

/// Client requests, their retries and their results.
extension Simulation {
    private static var requestTimeout: UInt64 { Span.seconds(10) }

    /// Returns the partition of an account, which a node's directory may not know yet.
    func partition(of user: UserID) -> PartitionID { population.partition(of: user) }

    func beginOperation(_ number: Int) throws {
        guard population.clients[number].operation == nil else { return }
        if population.isClosing {
            guard !population.clients[number].isDone else { return }
            population.beginLast(number, at: now)
        } else {
            guard placeAccount(of: population.clients[number]), try findKey(of: number) else {
                events.add(.client(number), at: now + population.retryDelay())
                return
            }
            returnToOwnNode(number)
            let partitions = roomPartitions(at: population.clients[number].node)
            population.begin(number, roomPartitions: partitions, at: now)
        }
        try send(number)
    }

    /// Returns a random one-way latency between a client and a node, in nanoseconds.
    func clientLatency() -> UInt64 { diskRandom.within(100_000...2_000_000) }

    /// Looks up the user key of a client that has an account, on any node. Returns false while no
    /// node has applied the account.
    private func findKey(of number: Int) throws -> Bool {
        let client = population.clients[number]
        guard client.hasAccount, client.syncClient == nil, !client.isSignedOut else { return true }
        for node in nodes {
            guard let process = node.process else { continue }
            let view = process.node.view()
            let home = partition(of: client.user)
            guard !view.withheld.contains(home) else { continue }
            let rows = view.reader(home)
            if let account = try rows.account(client.user) {
                population.clients[number].keyID = account.keyID
                population.clients[number].syncClient = SimulatedSyncClient(
                    node: present[number % present.count]
                )
                events.add(.poll(client: number), at: now)
                return true
            }
        }
        return false
    }

    /// Sends the next attempt of an operation to a node.
    private func send(_ number: Int, after delay: UInt64 = 0) throws {
        guard try !claimLocally(number) else { return }
        population.clients[number].startAttempt()
        guard let operation = population.clients[number].operation else { return }
        events.add(
            .attempt(client: number, number: operation.attempt),
            at: now + delay + clientLatency()
        )
    }

    func attempt(_ number: Int, _ attempt: UInt64) {
        let client = population.clients[number]
        guard let operation = client.operation, operation.attempt == attempt else { return }
        // Only a node that serves reads can record writes for its local reads. A load balancer
        // avoids an impaired node.
        guard let process = nodes[client.node].process, process.node.impairment == nil,
            !isAbandoned(nodes[client.node]),
            options.regions == nil || process.readPath != nil
        else {
            let refused = NodeOutput.Outcome(
                client: number,
                attempt: attempt,
                outcome: .unavailable("connection refused")
            )
            events.add(.response(refused), at: now + Span.milliseconds(1))
            return
        }
        population.clients[number].operation?.isAtNode = true
        population.clients[number].operation?.submittedAt = now
        population.clients[number].operation?.leaderTerm =
            histories[slots[operation.partition]].leader?.term
        process.submit(
            operation.command,
            to: operation.partition,
            by: client.user,
            for: number,
            attempt: attempt
        )
        wake(client.node)
        events.add(.timeout(client: number, attempt: attempt), at: now + Self.requestTimeout)
    }

    func answer(_ outcome: NodeOutput.Outcome) throws {
        guard outcome.client != Operator.client else { return try receiveOperatorOutcome(outcome) }
        guard outcome.client != Self.upgradeClient else {
            return try receiveNewCommandOutcome(outcome)
        }
        let number = outcome.client
        let client = population.clients[number]
        guard let operation = client.operation, operation.attempt == outcome.attempt else { return }
        switch outcome.outcome {
        case .completed(let answer, let index):
            guard index <= histories[slots[operation.partition]].lastCommitted else {
                throw Violation(
                    "acknowledged writes are committed",
                    "\(operation.goal) was acknowledged at index \(index) of "
                        + "\(operation.partition), but no node has applied that entry"
                )
            }
            // A claim that found no key commits nothing.
            if answer != .text("{}") { try checkMajority(for: operation, at: client.node) }
            recordProgress(of: operation)
            population.acknowledge(number, answer, at: now)
            if options.regions != nil, !isHealed {
                if !map.isShared(operation.partition) { report.regionalWrites += 1 }
                try readBack(operation, at: index, by: number)
            }
            try checkKeys(operation, answer)
            if case .queueToDevice = operation.command.action { report.queuedToDevice += 1 }
            expect(operation, answer, of: number)
            report.requests += 1
            if options.clients.roams { switchNode(number) }
            events.add(.client(number), at: now + population.pause())
        case .rejected(let error) where isForSpace(error):
            switchNode(number)
            try send(number, after: population.retryDelay())
        case .rejected(let error):
            // Clients make only permitted requests that do not conflict with each other.
            throw Violation(
                "permitted requests are not rejected",
                "\(client.user): \(operation.goal) was rejected: \(error.message)"
            )
        case .unavailable, .outcomeUnknown:
            if case .outcomeUnknown = outcome.outcome {
                note("\(client.user) does not know the outcome of \(operation.goal)")
            }
            switchNode(number)
            try send(number, after: population.retryDelay())
        }
    }

    func timeOut(_ number: Int, _ attempt: UInt64) {
        guard population.clients[number].operation?.attempt == attempt else { return }
        let lost = NodeOutput.Outcome(client: number, attempt: attempt, outcome: .outcomeUnknown)
        events.add(.response(lost), at: now)
    }

    // MARK: Long polls

    private static var pollMilliseconds: UInt64 { 10_000 }

    /// Starts a long poll for a client's device.
    func poll(_ number: Int) {
        // A sync can contact leaders, and they must converge without that help. The final checks
        // fetch the remaining updates.
        guard !isHealed else { return }
        if options.clients.roams {
            let node = population.anyNode(of: present)
            population.clients[number].syncClient?.node = node
        } else if options.regions != nil {
            // The load balancer keeps each client on one node, as local reads require.
            let node = population.clients[number].node
            population.clients[number].syncClient?.node = node
        }
        guard let syncClient = population.clients[number].syncClient else { return }
        guard let readPath = nodes[syncClient.node].process?.readPath,
            !isAbandoned(nodes[syncClient.node])
        else {
            // The node may have been removed permanently.
            if !nodes[syncClient.node].state.isPresent {
                population.clients[number].syncClient?.node = next(after: syncClient.node)
            }
            events.add(.poll(client: number), at: now + Span.milliseconds(300))
            return
        }
        // The gateway reads the token's row first, so its node knows the account's partition.
        let user = population.clients[number].user
        guard readPath.service.partition(of: user) == partition(of: user) else {
            note("node \(nodes[syncClient.node].id) cannot authenticate \(user) yet")
            return events.add(.poll(client: number), at: now + Span.milliseconds(300))
        }
        let poll = population.clients[number].syncClient?.beginPoll(at: now) ?? 0
        let request = request(
            of: population.clients[number],
            syncClient,
            waiting: Self.pollMilliseconds
        )
        readPath.sync(request, for: number, poll: poll)
        // The output of the call is collected in the node's next iteration.
        wake(syncClient.node)
    }

    func request(
        of client: Client,
        _ syncClient: SimulatedSyncClient,
        waiting milliseconds: UInt64 = 0
    ) -> SyncRequest {
        SyncRequest(
            requester: Requester(userID: client.user, deviceID: client.device),
            since: syncClient.since,
            timeout: milliseconds
        )
    }

    func receive(_ answer: NodeOutput.Sync) throws {
        let number = answer.client
        guard population.clients[number].syncClient?.poll == answer.poll else { return }
        var delay = population.pause()
        switch answer.result {
        case .success(let body):
            try population.clients[number].syncClient?.receive(body, at: now)
            try checkOwnWrites(in: answer)
            report.requests += 1
        case .failure:
            // The node reports that a key is not available yet, so the client retries.
            delay = Span.milliseconds(500)
        }
        events.add(.poll(client: number), at: now + delay)
    }

    private func switchNode(_ number: Int) {
        population.clients[number].node = next(after: population.clients[number].node)
    }
}
