import Identity
import Keyspace
import MatrixModel
import MultiRaft
import Primitives
import Reading

/// What people's other devices do, at any node, and what they must be able to rely on.
extension Simulation {
    private static var patience: UInt64 { Span.seconds(12) }

    func beginRequest(_ number: Int) {
        let device = devices.all[number]
        let owner = people.clients[device.owner]
        guard device.request == nil else { return }
        guard owner.keyID != nil else {
            if !people.isClosing { events.add(.device(number), at: now + devices.pause()) }
            return
        }
        if let void = devices.anyVoidToken() {
            events.add(.request(void, node: devices.anyNode(of: present)), at: now + wayToClient())
        }
        guard !people.isClosing else { return }
        let work = devices.nextWork(of: device, owner)
        devices.all[number].begin(work, of: owner, home: map.partition(of: owner.user))
        send(number, after: 0)
    }

    private func send(_ number: Int, after rest: UInt64) {
        devices.all[number].repeatRequest()
        guard let request = devices.all[number].request else { return }
        let arrival = now + rest + wayToClient()
        events.add(.request(request, node: devices.anyNode(of: present)), at: arrival)
        let lost = DeviceAnswer(request: request, result: .unavailable)
        events.add(.told(lost), at: arrival + Self.patience)
    }

    /// A request reaches a node.
    func serve(_ request: Device.Request, _ number: Int) {
        guard let gateway = nodes[number].process?.reading?.gateway else {
            let refused = DeviceAnswer(request: request, result: .unavailable)
            events.add(.told(refused), at: now + Span.milliseconds(1))
            return
        }
        guard nodes[number].pausedUntil <= now else {
            return events.add(.request(request, node: number), at: nodes[number].pausedUntil)
        }
        gateway.serve(request)
        wake(number)
    }

    func hear(_ answer: DeviceAnswer) throws {
        let request = answer.request
        let number = request.device
        guard request.voidSince == nil else { return }
        guard devices.all[number].request == request else { return }
        switch answer.result {
        case .unavailable: return send(number, after: people.rest())
        case .unknownToken where request.work != .logout:
            throw Violation(
                "who logged in stays logged in",
                "\(request.user) was logged out on \(request.name) by nobody"
            )
        case .refused(let error) where isForSpace(error): return send(number, after: people.rest())
        case .refused(let error):
            throw Violation(
                "nothing is refused that was allowed",
                "\(request.user) on \(request.name): \(request.work) was refused: \(error.message)"
            )
        // A logout that was asked for twice finds the token void.
        case .done, .unknownToken: break
        }
        devices.all[number].request = nil
        report.requests += 1
        switch request.work {
        case .login: devices.all[number].standing = .loggedIn
        case .logout:
            devices.all[number].standing = .loggedOut
            var void = request
            void.voidSince = now
            void.work = .look
            devices.void.append(void)
        case .tag(let tag, let room):
            devices.tags[request.user, default: [:]][room, default: []].insert(tag)
        case .receipt(let event, let room):
            devices.receipts[request.user, default: [:]][room, default: []].append(event)
        case .typing(_, let milliseconds):
            // A date that was wrong may make it longer.
            devices.typingEnds = now + Span.milliseconds(milliseconds) + Span.seconds(5)
        case .look: break
        }
        events.add(.device(number), at: now + devices.pause())
    }

    // MARK: Tokens that are void

    /// A node in touch with the others lets nobody in a second after they were logged out; one out of touch
    /// may take as long as it is allowed to.
    func checkToken(_ answer: DeviceAnswer, at node: SimulatedNode) throws {
        guard let since = answer.request.voidSince, case .done = answer.result else { return }
        let contact = options.contact
        // Nobody tells a node any more that was removed.
        let isInTouch =
            options.network.lost.perMille == 0 && !isMended && node.troubledUntil < now
            && node.standing != .leaving
        let most =
            isInTouch
            ? contact.freshMilliseconds : max(contact.freshMilliseconds, contact.lostMilliseconds)
        guard now - since > Span.milliseconds(most + 100) else { return }
        throw Violation(
            "who is logged out stays out",
            "node \(node.id)\(isInTouch ? ", which was in touch," : "") took a token of "
                + "\(answer.request.user) \(Span.text(now - since)) after it had become void"
        )
    }

    /// Whom a fault may keep from hearing of what others record, and for how long after it is mended.
    func trouble(_ fault: Fault, of target: Int) {
        let leads = histories.contains { $0.leader?.replica.node == nodes[target].id }
        for (number, node) in nodes.enumerated() {
            var ends = now + fault.lasts + Span.seconds(3)
            switch fault.kind {
            case .crash, .isolation, .deafness, .pause, .slowDisk, .hungDisk, .lateMail,
                .damagedRecords, .lostDisks, .rolledBackDisks, .fullDisk, .deadDisk:
                // Without it the others go on, once they have another leader.
                if number != target { ends = leads ? min(ends, now + Span.seconds(6)) : 0 }
            default: break
            }
            node.troubledUntil = max(node.troubledUntil, ends)
        }
    }

    // MARK: The accounts at the end

    /// What devices were told to have happened is there for whoever looks anew.
    func checkDevices() throws {
        guard let reading = nodes[present[0]].process?.reading else { return }
        for user in Set(devices.tags.keys).union(devices.receipts.keys).sorted() {
            let first = SyncRequest(
                requester: Requester(userID: user, deviceID: DeviceID(trusted: "new")),
                timeout: 0
            )
            let answer = try JSONDocument(parsing: try reading.look(first)).root
            for (room, tags) in (devices.tags[user] ?? [:]).sorted(by: { $0.key < $1.key }) {
                let items = answer["rooms"]?["join"]?[room.raw]?["account_data"]?["events"]
                let stored = items?.elements.first { $0["type"]?.string == "m.tag" }
                let found = Set(
                    stored?["content"]?["tags"]?.members.map { ByteString($0.key) } ?? []
                )
                guard let lost = tags.subtracting(found).min() else { continue }
                throw Violation(
                    "no edit is lost to another",
                    "\(user) tagged \(room) as \(lost), which is gone"
                )
            }
            for (room, events) in (devices.receipts[user] ?? [:]).sorted(by: { $0.key < $1.key }) {
                try check(events, readBy: user, in: room, answer)
            }
        }
    }

    private func check(
        _ events: [EventID],
        readBy user: UserID,
        in roomID: RoomID,
        _ answer: JSONView
    ) throws {
        guard let rows = nodes[present[0]].process?.node.view(),
            let room = people.rooms.first(where: { $0.id == roomID })
        else { return }
        let timeline = try timeline(of: room, rows.reader(room.partition))
        let items = answer["rooms"]?["join"]?[roomID.raw]?["ephemeral"]?["events"]
        let stored = items?.elements.first { $0["type"]?.string == "m.receipt" }
        let receipt = stored?["content"]?.members.first { $0.value["m.read"]?[user.raw] != nil }
        let last = receipt.map { EventID(trusted: $0.key) }
        let place = last.flatMap { timeline.firstIndex(of: $0) } ?? -1
        guard let lost = events.first(where: { timeline.firstIndex(of: $0) ?? 0 > place }) else {
            return
        }
        throw Violation(
            "what was read stays read",
            "\(user) has read \(roomID) up to \(lost), and is said to have up to "
                + (last?.raw ?? "nothing")
        )
    }
}
