import Homeserver
import MessageLog
import MultiRaft
import Partitions
import Primitives
import Raft

/// Steps of machines, and what they lead to elsewhere.
extension Simulation {
    /// A thread sleeps until something comes in, and takes this long to wake up.
    private static var wakeUp: ClosedRange<UInt64> { 20_000...120_000 }

    func start(_ number: Int) throws {
        let node = nodes[number]
        guard !node.isUp, node.standing.isThere, !node.disk.isFull else { return }
        guard now >= node.diskHangsUntil else {
            return events.add(.start(node: number), at: node.diskHangsUntil)
        }
        let damage = node.disk.damaged.isEmpty ? "" : " with damage: \(node.disk.damaged)"
        note("node \(node.id) starts\(damage)")
        try checkMembers(on: node.disk)
        node.disk.judgeEnds()
        report.restarts += 1
        do {
            try node.start(
                cluster,
                Chance(options.seed, .secrets, UInt64(number) << 32 | node.life),
                peers: present.filter { $0 != number }.map { nodes[$0].id },
                awaySeconds: options.awaySeconds
            )
        } catch {
            throw Violation("a node starts from what its disks hold", "node \(node.id): \(error)")
        }
        for finding in node.process?.stepped.findings ?? [] {
            note("node \(node.id) found \(finding.partition) to be \(finding.verdict)")
        }
        wake(number)
        scheduleWatch(number)
    }

    /// The power of a machine fails, between any two steps of anything.
    func crash(_ number: Int) throws {
        let node = nodes[number]
        try halt(number, keeping: disks.below(node.disk.unsyncedCount + 1))
        note("node \(node.id) lost its power")
    }

    /// A process is gone, and of what its disk was given and had not confirmed, so many writes are there.
    func halt(_ number: Int, keeping kept: Int) throws {
        let node = nodes[number]
        try node.crash(keeping: kept)
        try checkHardStates(of: node)
        // Sometimes the machine is there still, and says so to whoever calls.
        for other in nodes.indices where now.isMultiple(of: 2) && other != number {
            nodes[other].process?.stepped.node.noteEnd(of: node.id)
            scheduleWatch(other)
        }
        for client in people.clients where client.follower?.node == number {
            events.add(.poll(client: client.number), at: now + Span.milliseconds(500))
        }
        for client in people.clients where client.node == number {
            guard let errand = client.errand, errand.isAtNode else { continue }
            // Its connection breaks.
            let lost = NodeOutput.Outcome(
                client: client.number,
                attempt: errand.attempt,
                outcome: .outcomeUnknown
            )
            events.add(.answer(lost), at: now + Span.milliseconds(1))
        }
    }

    // MARK: The host

    /// Something came in for a node: its next turn is soon.
    func wake(_ number: Int) {
        schedule(number, at: max(now, nodes[number].busyUntil) + machines.within(Self.wakeUp))
    }

    private func schedule(_ number: Int, at time: UInt64) {
        let node = nodes[number]
        guard node.isUp, time < node.nextTurn ?? .max else { return }
        node.nextTurn = time
        events.add(.turn(node: number, life: node.life), at: time)
    }

    func turn(_ number: Int, _ life: UInt64) throws {
        let node = nodes[number]
        guard let process = node.process, node.life == life, node.nextTurn == now else { return }
        node.nextTurn = nil
        guard now >= node.pausedUntil else { return schedule(number, at: node.pausedUntil) }
        guard now >= node.hostHangsUntil else {
            // Looked at again and again: whoever mends everything ends it sooner.
            return schedule(number, at: min(node.hostHangsUntil, now + Span.milliseconds(500)))
        }
        report.turns += 1
        guard try goesOn(number, process.stepped.pass) else { return }
        try take(process.takeOutput(), from: number)
        node.busyUntil = now + machines.within(20_000...200_000)
        try write(number)
        // It may have found out who the others are.
        scheduleWatch(number)
        let due = process.stepped.due
        schedule(number, at: max(node.busyUntil, due == .zero ? 0 : node.clock.moment(of: due)))
    }

    // MARK: Liveness

    /// A node looks after the others on a thread of its own, which wakes when it is due, or when they
    /// or its disk said something.
    private func scheduleWatch(_ number: Int) {
        let node = nodes[number]
        guard let due = node.process?.stepped.livenessDue, due != .distantFuture else { return }
        let soon = now + machines.within(Self.wakeUp)
        let time = due == .zero ? soon : max(soon, node.clock.moment(of: due))
        guard time < node.nextWatch ?? .max else { return }
        node.nextWatch = time
        events.add(.watch(node: number, life: node.life), at: time)
    }

    func watch(_ number: Int, _ life: UInt64) throws {
        let node = nodes[number]
        guard let process = node.process, node.life == life, node.nextWatch == now else { return }
        node.nextWatch = nil
        guard now >= node.pausedUntil else {
            node.nextWatch = node.pausedUntil
            events.add(.watch(node: number, life: life), at: node.pausedUntil)
            return
        }
        guard try goesOn(number, process.stepped.passLiveness) else { return }
        try take(process.takeOutput(), from: number)
        // It may have asked the disk for a sign of life, and told the host what it learned.
        try write(number)
        wake(number)
        scheduleWatch(number)
    }

    /// What a node's turn did to the world, each thing held against the promises.
    private func take(_ output: NodeOutput, from number: Int) throws {
        let node = nodes[number]
        if let failure = output.failure { throw failure }
        switch output.serving {
        case .failure(let error)?: throw error
        case .success?:
            note("node \(node.id) serves")
            node.process?.beginReading(options.contact)
        case nil: break
        }
        // Before it is taken in what the leader itself has applied by then.
        for case .raft(let partition, let content) in output.messages.lazy.map(\.message)
        where content.kind == .append {
            let place = places[partition]
            let disks = nodes.map { $0.disk.durable[place] }
            try histories[place].hear(committed: content.commit, in: content.term, disks)
        }
        for (partition, index) in output.applied {
            let place = places[partition]
            let before = histories[place].membersSince
            try histories[place].apply(
                // One that was made anew begins at the beginning.
                from: index < node.applied[place] ? .zero : node.applied[place],
                to: index,
                rows: node.disk.state.digest(of: partition),
                at: node.id,
                nodes.map { $0.disk.durable[place] },
                own: number
            )
            node.applied[place] = index
            if histories[place].membersSince != before {
                note("members of \(partition): \(histories[place].members)")
            }
        }
        try checkClosedTimes(at: number)
        for read in output.reads { try check(read, at: number) }
        for (receiver, message) in output.messages { try send(message, from: number, to: receiver) }
        for outcome in output.outcomes { events.add(.answer(outcome), at: now + wayToClient()) }
        for answer in output.told {
            try checkToken(answer, at: node)
            events.add(.told(answer), at: now + wayToClient())
        }
        for answer in output.syncs { events.add(.sync(answer), at: now + wayToClient()) }
        for job in output.jobs {
            let start = now + machines.within(Self.wakeUp)
            events.add(.job(job, node: number, life: node.life), at: start)
        }
        for timer in output.timers {
            let start = now + Span.milliseconds(timer.milliseconds)
            events.add(.job(timer.job, node: number, life: node.life), at: start)
        }
    }

    /// A thread of the reading pool does something.
    func run(_ job: @escaping NodeReading.Job, _ number: Int, _ life: UInt64) throws {
        let node = nodes[number]
        guard let process = node.process, node.life == life else { return }
        guard now >= node.pausedUntil else {
            events.add(.job(job, node: number, life: life), at: node.pausedUntil)
            return
        }
        job()
        try take(process.takeOutput(), from: number)
    }

    // MARK: Messages

    private func send(_ message: PeerMessage, from number: Int, to receiver: NodeID) throws {
        switch message {
        case .raft(let partition, let content):
            try check(content, in: places[partition], from: nodes[number])
        case .pulse(let pulse): try check(pulse)
        default: break
        }
        let target = Int(receiver.raw) - 1
        guard nodes.indices.contains(target) else { return }
        let delays = network.send(from: number, to: target)
        guard delays.once != nil || delays.again != nil else { return }
        let letter = message.encoded
        if let once = delays.once { events.add(.arrival(letter, node: target), at: now + once) }
        if let again = delays.again { events.add(.arrival(letter, node: target), at: now + again) }
    }

    private func check(_ message: Message, in place: Int, from node: SimulatedNode) throws {
        switch message.kind {
        case .append, .heartbeat, .snapshot:
            let before = histories[place].leader?.replica
            try histories[place].hear(leader: message.from, in: message.term)
            if histories[place].leader?.replica != before {
                note("\(message.from) leads \(places.partitions[place]) in term \(message.term)")
                endReign(of: Int(message.from.node.raw) - 1)
            }
        default: try histories[place].justify(message, by: node.disk.durable[place])
        }
    }

    func arrive(_ letter: [UInt8], _ number: Int) throws {
        let held = nodes[number].mailHeldUntil
        guard now >= held else {
            let arrival = held + machines.within(0...Span.milliseconds(3))
            events.add(.arrival(letter, node: number), at: arrival)
            return
        }
        guard let process = nodes[number].process else { return }
        let message = try PeerMessage(letter[...])
        if case .support(.request(let request)) = message {
            let known = nodes[number].heardFloors[request.from] ?? .zero
            nodes[number].heardFloors[request.from] = max(known, request.floor)
        }
        process.node.receive(message)
        wake(number)
        scheduleWatch(number)
    }

    // MARK: The disk

    /// Gives the disk its next write, if it is free and there is one.
    private func write(_ number: Int) throws {
        let node = nodes[number]
        guard let write = node.process?.stepped.nextWrite() else { return }
        guard try goesOn(number, { try node.disk.write(write) }) else { return }
        let time = write.mustSync ? diskTime(node) : Span.microseconds(5)
        events.add(.written(write, node: number, life: node.life), at: now + time)
    }

    private func diskTime(_ node: SimulatedNode) -> UInt64 {
        // One that takes longer hangs, and is another fault.
        min(options.disk.draw(&disks) * (node.diskIsSlow ? 40 : 1), Span.seconds(1))
    }

    /// When a node that is stopped, or whose disk hangs, gets to hear that something is done.
    private func heldUp(_ node: SimulatedNode) -> UInt64? {
        let until = max(node.pausedUntil, node.diskHangsUntil)
        // Looked at again and again: whoever mends everything ends it sooner.
        return until > now ? min(until, now + Span.milliseconds(500)) : nil
    }

    func written(_ write: StorageWrite, _ number: Int, _ life: UInt64) throws {
        let node = nodes[number]
        guard let process = node.process, node.life == life else { return }
        if let later = heldUp(node) {
            events.add(.written(write, node: number, life: life), at: later)
            return
        }
        if write.mustSync {
            guard try goesOn(number, { try node.disk.sync() }) else { return }
            try checkHardStates(of: node)
            try checkOutboxes()
            for place in histories.indices {
                try histories[place].checkElectable(nodes.map { $0.disk.durable[place] })
            }
        }
        mark(process.stepped.wrote(write), number)
        try self.write(number)
        wake(number)
        scheduleWatch(number)
    }

    private func checkHardStates(of node: SimulatedNode) throws {
        for place in histories.indices where node.disk.durable[place].loss == nil {
            try histories[place].store(node.disk.durable[place].hardState)
        }
    }

    private func mark(_ entries: [MarkEntry], _ number: Int) {
        guard !entries.isEmpty else { return }
        let node = nodes[number]
        events.add(
            .marked(entries, node: number, life: node.life),
            at: now + diskTime(node)
        )
    }

    func marked(_ entries: [MarkEntry], _ number: Int, _ life: UInt64) throws {
        let node = nodes[number]
        guard let process = node.process, node.life == life else { return }
        if let later = heldUp(node) {
            events.add(.marked(entries, node: number, life: life), at: later)
            return
        }
        node.disk.keep(entries)
        mark(process.stepped.marked(), number)
        try write(number)
        wake(number)
    }

    /// Rows reach the disk now and then: a start folds the rest again.
    func flush(_ number: Int) throws {
        events.add(.flush(node: number), at: now + machines.within(options.flushGap))
        let node = nodes[number]
        guard let process = node.process, try goesOn(number, { try process.node.flush() }) else {
            return
        }
        try node.disk.copy()
    }
}
