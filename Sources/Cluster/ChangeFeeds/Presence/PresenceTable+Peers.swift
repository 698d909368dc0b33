import MatrixModel
import Partitions
import Primitives

/// Presence replication between nodes. Each node broadcasts its changes in numbered messages. A
/// node that has missed a message, or has just started, requests the full state.
extension PresenceTable {
    /// The time after which the users of a silent node are considered offline.
    private var peerTimeoutMilliseconds: UInt64 { 6 * intervalMilliseconds }

    struct Peer: Sendable {
        let instanceID: UInt32
        /// The sequence number of the peer's last incremental message, or nil before the first.
        var number: UInt64?
        /// The time of the last message from the peer.
        var lastReceived = WallTime.zero
        /// Whether this node may be missing part of the peer's state.
        var isBehind = true
        /// The number of parts of a full-state response that have arrived.
        var parts: UInt64 = 0

        init(_ instanceID: UInt32) { self.instanceID = instanceID }
    }

    mutating func receive(_ message: PeerPresence, now: WallTime) {
        let from = message.from
        guard from != node else { return }
        if peers[from]?.instanceID != message.bootID {
            expireReports(from, until: now.adding(milliseconds: Self.reconnectMilliseconds))
            peers[from] = Peer(message.bootID)
        }
        peers[from]!.lastReceived = now
        if message.wants.contains(node) { fullStateRequesters.insert(from) }
        switch message.part {
        case .updates:
            if let last = peers[from]!.number {
                // Ignore an old message, because later messages may have superseded it.
                guard message.number > last else { return }
                if message.number > last + 1 {
                    peers[from]!.isBehind = true
                    expireReports(from, until: now.adding(milliseconds: Self.reconnectMilliseconds))
                }
            }
            peers[from]!.number = message.number
        case .some, .last:
            peers[from]!.parts += 1
            guard message.part == .last else { break }
            if peers[from]!.parts == message.number {
                peers[from]!.isBehind = false
                knownSince = min(knownSince, now.subtracting(milliseconds: message.knownFor))
            }
            peers[from]!.parts = 0
        }
        for userState in message.users { merge(userState, from, now) }
    }

    private mutating func merge(_ reported: PeerPresence.User, _ from: NodeID, _ now: WallTime) {
        guard let number = number(of: reported.userID) else { return }
        func time(_ ago: UInt64) -> WallTime { now.subtracting(milliseconds: ago) }
        users[number].reports.removeAll { $0.node == from }
        if reported.presence != .offline {
            users[number].reports.append(Report(node: from, presence: reported.presence))
        }
        if reported.setBy == users[number].setBy { users[number].setBy = nil }
        if let deviceID = reported.setBy,
            users[number].devices.contains(where: { $0.id == deviceID })
        {
            // The device's new presence replaces the one that it had on this node.
            users[number].devices.removeAll { $0.id == deviceID }
            send(number, now)
        }
        if reported.recalled != .offline, users[number].devices.isEmpty,
            now < began.adding(milliseconds: Self.reconnectMilliseconds)
        {
            // The peer recalls this presence from before this node restarted. It expires unless the
            // user's clients reconnect.
            users[number].devices.append(
                Device(
                    id: nil,
                    presence: reported.recalled,
                    until: began.adding(milliseconds: Self.reconnectMilliseconds)
                )
            )
        }
        if let ago = reported.activeAgo {
            users[number].active = max(users[number].active, time(ago))
            users[number].sentActive = max(users[number].sentActive, time(ago))
        }
        if let status = reported.status, time(status.ago) > users[number].status.time,
            status.text != users[number].status.text
        {
            users[number].status = Status(text: status.text, time: time(status.ago))
            users[number].sentStatus = time(status.ago)
        }
        if let lastPublished = reported.published, stamps[number] == .zero {
            users[number].published = lastPublished.presence
            users[number].publishedStatus = users[number].status.time
            users[number].publishedActive = users[number].active
            setStamp(max(WallTime(milliseconds: 1), time(lastPublished.ago)), of: number)
            users[number].ownChange = stamps[number]
        }
        due[number] = .zero
    }

    /// Makes a node's reports expire at `until`, unless the node sends them again.
    private mutating func expireReports(_ node: NodeID, until: WallTime) {
        for number in users.indices {
            for offset in users[number].reports.indices
            where users[number].reports[offset].node == node {
                users[number].reports[offset].until = min(
                    users[number].reports[offset].until,
                    until
                )
                due[number] = .zero
            }
        }
    }

    /// Expires peers that have timed out, and determines whether the initial synchronisation is
    /// complete.
    mutating func checkPeers(_ others: [NodeID], now: WallTime) {
        for (node, peer) in peers
        where peer.lastReceived.adding(milliseconds: peerTimeoutMilliseconds) <= now {
            peers[node] = nil
            expireReports(node, until: now)
        }
        guard !isSynchronised else { return }
        let isComplete = hasAllRooms && others.allSatisfy { peers[$0]?.isBehind == false }
        isSynchronised =
            isComplete || began.adding(milliseconds: Self.initialSyncMilliseconds) <= now
    }

    /// Returns the messages to send to the other nodes now.
    mutating func pendingMessages(
        to others: [NodeID],
        now: WallTime
    ) -> [(to: NodeID, letter: PeerPresence)] {
        defer {
            for number in outbox { users[number].setBy = nil }
            outbox = []
            fullStateRequesters = []
        }
        guard !others.isEmpty else { return [] }
        var pendingMessages: [(to: NodeID, letter: PeerPresence)] = []
        var wants: [NodeID] = []
        if lastFullStateRequest.adding(milliseconds: intervalMilliseconds) <= now {
            wants = others.filter { peers[$0]?.isBehind ?? true }
            if !wants.isEmpty { lastFullStateRequest = now }
        }
        if !outbox.isEmpty || !wants.isEmpty
            || lastBroadcast.adding(milliseconds: intervalMilliseconds) <= now
        {
            lastBroadcast = now
            for userNumbers in parts(of: outbox) {
                messageNumber += 1
                var message = message(.updates, messageNumber, now)
                message.wants = Array(wants.prefix(PeerPresence.nodesMax))
                message.users = userNumbers.map { userState($0, now) }
                pendingMessages += others.map { ($0, message) }
            }
        }
        for node in fullStateRequesters.sorted() where others.contains(node) {
            let parts = parts(of: Array(users.indices))
            for (count, userNumbers) in parts.enumerated() {
                let isLast = count == parts.count - 1
                var message = message(isLast ? .last : .some, UInt64(count + 1), now)
                message.users = userNumbers.map { userState($0, for: node, now) }
                pendingMessages.append((node, message))
            }
        }
        return pendingMessages
    }

    /// Splits the users into message-sized parts. There is always at least one part, so that an
    /// empty state is sent too.
    private func parts(of userNumbers: [Int]) -> [ArraySlice<Int>] {
        guard !userNumbers.isEmpty else { return [[]] }
        return stride(from: 0, to: userNumbers.count, by: PeerPresence.usersMax).map {
            userNumbers[$0..<min($0 + PeerPresence.usersMax, userNumbers.count)]
        }
    }

    private func message(
        _ part: PeerPresence.Part,
        _ number: UInt64,
        _ now: WallTime
    ) -> PeerPresence {
        PeerPresence(
            from: node,
            bootID: instanceID,
            part,
            number: number,
            knownFor: now.milliseconds(since: knownSince)
        )
    }

    /// - Parameter node: The node that requested the full state, or nil for an incremental
    ///   broadcast.
    private func userState(
        _ number: Int,
        for node: NodeID? = nil,
        _ now: WallTime
    ) -> PeerPresence.User {
        func ago(_ time: WallTime) -> UInt64 { now.milliseconds(since: time) }
        let userState = users[number]
        var reported = PeerPresence.User(userState.userID, userState.own)
        reported.activeAgo = userState.active == .zero ? nil : ago(userState.active)
        if userState.status.time > .zero {
            reported.status = PeerPresence.Status(
                userState.status.text,
                ago: ago(userState.status.time)
            )
        }
        guard let node else {
            reported.setBy = userState.setBy
            return reported
        }
        reported.recalled = userState.reports.first { $0.node == node }?.presence ?? .offline
        if stamps[number] > .zero, let lastPublished = userState.published {
            reported.published = PeerPresence.Published(lastPublished, ago: ago(stamps[number]))
        }
        return reported
    }
}
