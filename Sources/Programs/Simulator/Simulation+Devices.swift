import Credentials
import MatrixModel
import MultiRaft
import Primitives
import Projections
import Queries

/// The requests of the users' additional devices to arbitrary nodes, and the checks of their
/// guarantees.
extension Simulation {
    private static var deviceTimeout: UInt64 { Span.seconds(12) }

    func beginRequest(_ number: Int) {
        let device = devices.all[number]
        let owner = population.clients[device.owner]
        guard device.request == nil else { return }
        guard owner.keyID != nil else {
            if !population.isClosing { events.add(.device(number), at: now + devices.pause()) }
            return
        }
        if let revoked = devices.anyRevokedToken() {
            events.add(
                .request(revoked, node: devices.anyNode(of: present)),
                at: now + clientLatency()
            )
        }
        guard !population.isClosing else { return }
        let work = devices.nextWork(of: device, owner)
        devices.all[number].begin(work, of: owner, home: partition(of: owner.user))
        send(number, after: 0)
    }

    private func send(_ number: Int, after delay: UInt64) {
        devices.all[number].repeatRequest()
        guard let request = devices.all[number].request else { return }
        let arrival = now + delay + clientLatency()
        events.add(.request(request, node: devices.anyNode(of: present)), at: arrival)
        let lost = DeviceResponse(request: request, result: .unavailable)
        events.add(.deviceResponse(lost), at: arrival + Self.deviceTimeout)
    }

    /// Delivers a request to a node.
    func serve(_ request: Device.Request, _ number: Int) {
        guard let gateway = nodes[number].process?.readPath?.gateway else {
            let refused = DeviceResponse(request: request, result: .unavailable)
            events.add(.deviceResponse(refused), at: now + Span.milliseconds(1))
            return
        }
        guard nodes[number].pausedUntil <= now else {
            return events.add(.request(request, node: number), at: nodes[number].pausedUntil)
        }
        gateway.serve(request)
        wake(number)
    }

    func handleResponse(_ response: DeviceResponse) throws {
        let request = response.request
        let number = request.device
        guard request.revokedSince == nil else { return }
        guard devices.all[number].request == request else { return }
        switch response.result {
        case .unavailable: return send(number, after: population.retryDelay())
        case .unknownToken where request.work != .logout:
            throw Violation(
                "sessions remain valid until logout",
                "the valid token of \(request.user) on \(request.name) was rejected"
            )
        case .refused(let error) where isForSpace(error):
            return send(number, after: population.retryDelay())
        case .refused(let error):
            if case .receipt(let event, _) = request.work, retention.expired.contains(event) {
                devices.all[number].request = nil
                return events.add(.device(number), at: now + devices.pause())
            }
            throw Violation(
                "permitted requests are not rejected",
                "\(request.user) on \(request.name): \(request.work) was rejected: \(error.message)"
            )
        // A retried logout finds the token already revoked.
        case .done, .unknownToken: break
        }
        devices.all[number].request = nil
        report.requests += 1
        switch request.work {
        case .login: devices.all[number].loginState = .loggedIn
        case .logout:
            devices.all[number].loginState = .loggedOut
            var revoked = request
            revoked.revokedSince = now
            revoked.work = .checkToken
            devices.revoked.append(revoked)
        case .tag(let tag, let room):
            devices.tags[request.user, default: [:]][room, default: []].insert(tag)
        case .receipt(let event, let room):
            devices.receipts[request.user, default: [:]][room, default: []].append(event)
        case .typing(_, let milliseconds):
            // A wrong wall clock can extend the typing timeout.
            devices.typingEnds = now + Span.milliseconds(milliseconds) + Span.seconds(5)
        case .checkToken: break
        }
        events.add(.device(number), at: now + devices.pause())
    }

    // MARK: Tokens that are void

    /// Checks that a connected node rejects a token within a second of its logout. A node that has
    /// lost contact may accept it up to the configured limit.
    func checkToken(_ response: DeviceResponse, at node: SimulatedNode) throws {
        guard let since = response.request.revokedSince, case .done = response.result else {
            return
        }
        let contact = options.contact
        // A removed node no longer receives updates.
        let isInTouch =
            options.network.lost.perMille == 0 && !isHealed && node.impairedUntil < now
            && node.state != .leaving
        let limit =
            options.regions == nil ? contact.lostMilliseconds : contact.multiRegionLostMilliseconds
        let most = isInTouch ? contact.freshMilliseconds : max(contact.freshMilliseconds, limit)
        guard now - since > Span.milliseconds(most + 100) else { return }
        throw Violation(
            "revoked tokens are rejected",
            "node \(node.id)\(isInTouch ? " (in contact)" : "") accepted a token of "
                + "\(response.request.user) \(Span.text(now - since)) after its revocation"
        )
    }

    /// Records which nodes a fault may prevent from receiving new entries, and until when after the
    /// fault ends.
    func markImpaired(_ kind: Fault.Kind, of target: Int, for span: UInt64) {
        let leads = histories.contains { $0.leader?.replica.node == nodes[target].id }
        for (number, node) in nodes.enumerated() {
            var ends = now + span + Span.seconds(3)
            switch kind {
            case .crash, .isolation, .outboundIsolation, .pause, .slowDisk, .hungDisk,
                .delayedMessages,
                .corruptEntries, .lostDisks, .rolledBackDisks, .fullDisk, .fatalDiskHang:
                // The other nodes continue without the target once they have elected another
                // leader.
                if number != target { ends = leads ? min(ends, now + Span.seconds(6)) : 0 }
            default: break
            }
            node.impairedUntil = max(node.impairedUntil, ends)
        }
    }

    // MARK: The accounts at the end

    /// Checks that an initial sync contains every change that was acknowledged to the devices.
    func checkDevices() throws {
        guard let readPath = nodes[present[0]].process?.readPath else { return }
        for user in Set(devices.tags.keys).union(devices.receipts.keys).sorted() {
            let first = SyncRequest(
                requester: Requester(userID: user, deviceID: DeviceID(trusted: "new")),
                timeout: 0
            )
            let response = try JSONDocument(parsing: try readPath.syncNow(first)).root
            for (room, tags) in (devices.tags[user] ?? [:]).sorted(by: { $0.key < $1.key }) {
                let items = response["rooms"]?["join"]?[room.raw]?["account_data"]?["events"]
                let stored = items?.elements.first { $0["type"]?.string == "m.tag" }
                let found = Set(
                    stored?["content"]?["tags"]?.members.map { ByteString($0.key) } ?? []
                )
                guard let lost = tags.subtracting(found).min() else { continue }
                throw Violation(
                    "concurrent edits are preserved",
                    "the tag \(lost) that \(user) added to \(room) is missing"
                )
            }
            for (room, events) in (devices.receipts[user] ?? [:]).sorted(by: { $0.key < $1.key }) {
                try check(events, readBy: user, in: room, response)
            }
        }
    }

    private func check(
        _ events: [EventID],
        readBy user: UserID,
        in roomID: RoomID,
        _ response: JSONView
    ) throws {
        let timeline = retention.timeline(of: roomID)
        let items = response["rooms"]?["join"]?[roomID.raw]?["ephemeral"]?["events"]
        let stored = items?.elements.first { $0["type"]?.string == "m.receipt" }
        let receipt = stored?["content"]?.members.first { $0.value["m.read"]?[user.raw] != nil }
        let last = receipt.map { EventID(trusted: $0.key) }
        let position = last.flatMap { timeline.firstIndex(of: $0) } ?? -1
        guard let lost = events.first(where: { timeline.firstIndex(of: $0) ?? 0 > position }) else {
            return
        }
        throw Violation(
            "read receipts never move backwards",
            "\(user) has read \(roomID) up to \(lost), but the stored receipt is "
                + (last?.raw ?? "missing")
        )
    }
}
