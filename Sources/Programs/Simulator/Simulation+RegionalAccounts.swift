import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Projections
import Queries

/// The accounts and memberships in the committed logs of a run with regional accounts.
struct AccountHistory {
    var random: RandomStreams
    /// The ID and the partition of each account, by its lower-case ID.
    var created: [UserID: (user: UserID, partition: PartitionID)] = [:]
    /// The users who have had a member event in each room.
    var members: [RoomID: Set<UserID>] = [:]
    /// The existing accounts that a linearizable read did not find.
    let missed = Shared<[UserID]>([])
    let locks = Shared<[AcknowledgedLock]>([])
}

/// The workload and the checks of regional accounts. Its commands are not retried, so a creation
/// can end after any step.
extension Simulation {
    /// Binds a client's name to the region of its node. Returns whether the account can be created.
    func placeAccount(of client: Client) -> Bool {
        guard options.hasRegionalAccounts, population.homes[client.user] == nil,
            let home = regionalPartition(at: client.number % nodes.count)
        else { return true }
        assign(client.user, to: home, at: accounts.random.one(of: present))
        return false
    }

    private func regionalPartition(at node: Int) -> PartitionID? {
        guard let scenario = options.regions, scenario.regions[node] != scenario.home else {
            return nil
        }
        return map.reserved.first { scenario.region(of: $0, in: map) == scenario.regions[node] }
    }

    private func assign(_ user: UserID, to home: PartitionID, at node: Int) {
        let command = AssignAccountHome(AccountHome(of: user, in: home))
        submitOnce(.assignAccountHome(command), to: map.hashPartition(of: user), at: node)
    }

    func submitOnce(
        _ action: Command.Action,
        to partition: PartitionID,
        at number: Int,
        done: @escaping @Sendable (CommandOutcome) -> Void = { _ in }
    ) {
        guard let process = nodes[number].process, process.readPath != nil,
            nodes[number].pausedUntil <= now
        else { return }
        let command = Command(
            id: process.node.mintCommandID(),
            resultLifetime: Command.generatedIDLifetime,
            action: action
        )
        process.node.submit(command, to: partition, done)
        wake(number)
    }

    /// Lets a node compete for one of the two newest names, with a directory that may be outdated.
    func raceForAccounts() throws {
        guard !isHealed else { return }
        let pause = accounts.random.within(Span.milliseconds(1)...Span.milliseconds(200))
        events.add(.accounts, at: now + pause)
        guard !isRecoveryOverdue else { return }
        let serial = now / Span.seconds(2) + accounts.random.within(0...1)
        let (user, capitalized) = (
            UserID(trusted: "@racer\(serial):sim.example"),
            UserID(trusted: "@Racer\(serial):sim.example")
        )
        let (number, hashed) = (accounts.random.one(of: present), map.hashPartition(of: user))
        guard let node = nodes[number].process?.node, let path = nodes[number].process?.readPath,
            nodes[number].pausedUntil <= now
        else { return }
        try logInOrLock(at: number)
        func create(_ id: UserID) {
            let new = CreateAccount(
                userID: id,
                passwordHash: "",
                isAdministrator: false,
                device: nil
            )
            submitOnce(.createAccount(new), to: node.partition(of: id), at: number)
        }
        switch accounts.random.below(20) as Int {
        case 0..<4:
            assign(user, to: accounts.random.one(of: map.reserved), at: number)
            if accounts.random.happens(.perMille(500)) { create(user) }
        case 4..<7:
            let spelling = try? node.view().reader(hashed).reservedSpelling(of: user)
            create(spelling ?? user)
        case 7:
            submitOnce(
                .reserveSpelling(ReserveSpelling(userID: capitalized)),
                to: hashed,
                at: number
            )
        case 8..<11:
            guard accounts.created[user]?.user == user else { return }
            path.service.latest([user]) { [missed = accounts.missed] result in
                guard (try? result.get().account(user) == nil) == true else { return }
                missed.change { $0.append(user) }
            }
            wake(number)
        default: changeMembership(of: user, at: number)
        }
    }

    func changeMembership(of user: UserID, at number: Int) {
        let client = accounts.random.one(of: population.clients)
        guard let keyID = client.keyID, !client.rooms.isEmpty else { return }
        let room = population.rooms[accounts.random.one(of: client.rooms)]
        let membership = accounts.random.one(of: ["invite", "join", "leave"])
        let send = SendEvent(
            roomID: room.id,
            sender: membership == "invite" ? client.user : user,
            senderKeyID: keyID,
            deviceID: nil,
            transactionID: nil,
            draft: EventIntent(
                type: "m.room.member",
                stateKey: ByteString(user),
                content: Array(#"{"membership":"\#(membership)"}"#.utf8)
            )
        )
        submitOnce(.sendEvent(send), to: room.partition, at: number)
    }

    // MARK: Checks

    /// Checks a committed entry.
    func observeAccounts(in entry: ApplyInput, of partition: PartitionID) throws(Violation) {
        guard options.hasRegionalAccounts else { return }
        for fact in entry.facts {
            let user: UserID
            switch fact {
            case .accountHome(let home):
                user = home.userID
                let earlier = population.homes.updateValue(home.partition, forKey: user)
                guard earlier ?? home.partition == home.partition else {
                    throw Violation("a home never changes", "\(user) moved to \(home.partition)")
                }
            case .accountCreated(let account):
                user = account.userID
                let earlier = accounts.created.updateValue(
                    (user, partition),
                    forKey: user.lowercased
                )
                if let earlier, earlier != (user, partition) {
                    throw Violation(
                        "a name has at most one account",
                        "\(partition) created \(user), and \(earlier.partition) has \(earlier.user)"
                    )
                }
                if !map.isShared(partition) { report.regionalAccounts += 1 }
            case .eventAppended(let fact) where fact.event.type == "m.room.member":
                user = UserID(trusted: fact.event.stateKey?.raw ?? "")
                accounts.members[fact.roomID, default: []].insert(user)
            default: continue
            }
            if let home = population.homes[user], let account = accounts.created[user],
                account != (user, home)
            {
                throw Violation(
                    "a name has at most one account",
                    "\(user) is bound to \(home), but \(account.partition) has \(account.user)"
                )
            }
        }
    }

    /// Checks the directories and the memberships after the cluster has converged.
    func checkAccounts() throws {
        guard options.hasRegionalAccounts else { return }
        let running = present.compactMap { nodes[$0].process?.node }
        for (user, home) in population.homes.sorted(by: { $0.key < $1.key }) {
            guard let node = running.first(where: { $0.partition(of: user) != home }) else {
                continue
            }
            throw Violation("every node knows every home", "node \(node.number) lacks \(user)")
        }
        // A recovery loses accounts and member events, and has its own check of the memberships.
        func isIntact(_ user: UserID) -> Bool { !recovery.restarted.contains(partition(of: user)) }
        if let user = accounts.missed.change({ $0 }).first(where: isIntact) {
            throw Violation(
                "a linearizable read finds every account",
                "a node did not find \(user)"
            )
        }
        let view = running[0].view()
        try checkLoginsAndLocks(in: view.reader)
        for (id, users) in accounts.members.sorted(by: { $0.key < $1.key }) {
            let rows = view.reader(map.partition(of: id))
            guard !recovery.restarted.contains(rows.partition), let room = try rows.room(id) else {
                continue
            }
            for user in users.sorted() where isIntact(user) {
                let event = try rows.state("m.room.member", ByteString(user), in: room)?.event
                for place in map.all {
                    let row = try view.reader(place).membership(user, id)
                    let expected = place == partition(of: user) ? event?.eventID : nil
                    guard row?.eventID != expected else { continue }
                    throw Violation(
                        "rooms and accounts agree on memberships",
                        "\(place) has \(row?.membership ?? "no row") for \(user) in \(id)"
                    )
                }
            }
        }
    }
}
