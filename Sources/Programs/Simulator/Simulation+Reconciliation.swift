import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Projections
import Queries
import Raft
import Sync

/// One node's attempt to execute a `ReconciliationPlan`.
struct ReconciliationAttempt {
    let node: Int
    let epoch: UInt64
    let recovery: UInt64
    var deadline: UInt64
    /// The remaining stages, or nil during the read barrier.
    var stages: ArraySlice<[ReconciliationPlan.Step]>?
    /// The number of awaited results, or nil after a failure.
    let awaited = Shared<Int?>(1)
    /// The commands to submit next, including those that `CommandClient` would retry.
    let unsent = Shared<[(PartitionID, Command)]>([])

    var record: @Sendable (_ hasSucceeded: Bool) -> Void {
        { [awaited] hasSucceeded in awaited.change { $0 = hasSucceeded ? $0.map { $0 - 1 } : nil } }
    }
}

/// The last phase of a region's recovery, and the checks of memberships and sync tokens.
extension Simulation {
    /// Advances the reconciliation as the job does. Any node may begin a plan, and some plans are
    /// abandoned while their commands are in flight.
    func reconcile() throws {
        guard var attempt = recovery.reconciliation else { return beginReconciliation() }
        recovery.reconciliation = nil
        let machine = nodes[attempt.node]
        guard let process = machine.process, machine.processEpoch == attempt.epoch,
            now < attempt.deadline, let awaited = attempt.awaited.change({ $0 }),
            options.recovery?.isCalm == true || !recovery.random.happens(.perMille(5))
        else { return }
        if awaited == 0 {
            if attempt.stages == nil, process.node.view().withheld.isEmpty {
                let service = process.readPath?.service
                attempt.stages = try service?.reconciliationStages(of: attempt.recovery)[...]
            }
            guard let stage = attempt.stages?.popFirst() else { return }
            attempt.deadline = now + Span.seconds(10)
            attempt.awaited.change { $0 = stage.count }
            for (partition, action) in stage {
                let id = process.node.mintCommandID()
                let command = Command(
                    id: id,
                    resultLifetime: Command.generatedIDLifetime,
                    action: action
                )
                attempt.unsent.change { $0.append((partition, command)) }
            }
        }
        let due = attempt.unsent.change { $0 }
        attempt.unsent.change { $0 = [] }
        for (partition, command) in due {
            process.node.submit(command, to: partition) {
                [record = attempt.record, unsent = attempt.unsent] outcome in
                switch outcome {
                case .completed: record(true)
                case .rejected: record(false)
                case .unavailable, .outcomeUnknown:
                    unsent.change { $0.append((partition, command)) }
                }
            }
            wake(attempt.node)
        }
        recovery.reconciliation = attempt
    }

    private func beginReconciliation() {
        let number = recovery.random.one(of: present)
        guard let service = nodes[number].process?.readPath?.service,
            let due = try? service.recoveryToReconcile()
        else { return }
        note("node \(nodes[number].id) begins a reconciliation plan")
        let attempt = ReconciliationAttempt(
            node: number,
            epoch: nodes[number].processEpoch,
            recovery: due,
            deadline: now + Span.seconds(5)
        )
        service.prepareReconciliation { [record = attempt.record] in record($0 == nil) }
        recovery.reconciliation = attempt
        wake(number)
    }

    /// Lets one of four users without an account join or leave a room, or invites the user.
    func changeVisitor() {
        guard recovery.stage != .settling, !isRecoveryOverdue else { return }
        let user = UserID(trusted: "@visitor\(recovery.random.below(4) as Int):sim.example")
        changeMembership(of: user, at: recovery.random.one(of: present))
    }

    /// Returns whether a message is lost because it carries the last entries of the doomed region.
    /// The outbox messages of those entries still arrive, so the survivors refer to lost positions.
    func losesTail(_ message: PeerMessage, from number: Int, to receiver: NodeID) -> Bool {
        guard let plan = options.recovery, plan.loss != .partial, recovery.stage == .disturbed,
            now + Span.milliseconds(800) >= recovery.until, recovery.doomed.contains(number),
            !recovery.doomed.contains(where: { nodes[$0].id == receiver }),
            case .raft(let partition, let raft) = message
        else { return false }
        return raft.kind == .append && map.reservedBlock(plan.region).contains(partition)
    }

    // MARK: Checks

    /// Checks that a client was reset at most once for each restart. The client must have synced
    /// with a lost node, or have read an entry whose commit a survivor then forgot.
    func checkResets(of user: UserID, _ client: SimulatedSyncClient) throws(Violation) {
        let count = client.resetTokens.count
        guard count > 0 else { return }
        report.tokenResets += count
        let restarts = references.flatMap(\.entries).count { $0.restart != nil }
        func coversForgottenCommit(_ text: String) -> Bool {
            guard let token = StreamToken(text) else { return false }
            return recovery.forgottenCommits.contains { node, id, indexes in
                client.servers.contains(node)
                    && indexes.contains(token.lastIndex(in: id, account: partition(of: user)))
            }
        }
        let isJustified =
            !client.servers.isSubset(of: present)
            || client.resetTokens.allSatisfy(coversForgottenCommit)
        guard count > restarts || !isJustified else { return }
        throw Violation(
            "clients of surviving nodes get no initial sync",
            "\(user) was reset \(count) times after \(restarts) restarts"
        )
    }

    /// Compares the memberships in the final logs of the rooms with those of the accounts.
    func checkReconciledMemberships() throws(Violation) {
        guard options.recovery != nil else { return }
        let facts = references.flatMap(\.entries).flatMap(\.facts)
        var (rooms, stored): (Set<RoomID>, Set<EventID>) = ([], [])
        var (inRooms, inAccounts): ([String: EventID], [String: MembershipChanged]) = ([:], [:])
        for case .eventAppended(let fact) in facts where fact.event.type == "m.room.member" {
            rooms.insert(fact.roomID)
            stored.insert(fact.event.eventID)
            inRooms["\(fact.event.stateKey ?? "") in \(fact.roomID)"] = fact.event.eventID
        }
        for fact in facts {
            // The hash partitions come first, and delete the rows that they forward.
            if case .membershipForwarded(let moved) = fact {
                inAccounts["\(moved.change.userID) in \(moved.change.roomID)"] = nil
            }
            guard case .membershipChanged(let change) = fact else { continue }
            let pair = "\(change.userID) in \(change.roomID)"
            guard let lost = inAccounts.updateValue(change, forKey: pair),
                !stored.contains(lost.eventID), stored.contains(change.eventID)
            else { continue }
            report.repairedMemberships += 1
            guard ["leave", "ban"].contains(lost.membership),
                ![lost.membership, "ban"].contains(change.membership)
            else { continue }
            throw Violation("a lost leave or ban wins", "\(pair) became \(change.membership)")
        }
        for pair in Set(inRooms.keys).union(inAccounts.keys).sorted() {
            let own = inAccounts[pair]
            if let own, !rooms.contains(own.roomID), own.membership == "leave" { continue }
            guard own?.eventID != inRooms[pair] else { continue }
            throw Violation(
                "rooms and accounts agree on memberships",
                "the account has \(own?.membership ?? "no row") from another event for \(pair)"
            )
        }
    }
}
