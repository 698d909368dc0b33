import MatrixModel
import Primitives

/// The pause after a device's last response, and the resulting position.
struct LastResponse: Sendable {
    let pause: ResponsePause?
    let caughtUp: CaughtUpPosition?
}

/// A table of a node's open polls and of the last response on each connection, sharded by user.
struct PollTable: Sendable {
    private struct Connection: Sendable {
        static let perDeviceMax = 4

        let name: ByteString?
        let lastResponse: LastResponse

        /// The approximate memory size in bytes.
        var cost: Int { 192 + (lastResponse.caughtUp?.cost ?? 0) }
    }

    private struct Shard: Sendable {
        /// The polls of each user, oldest first.
        var polls: [UserID: [Poll]] = [:]
        /// The last few connections of each device, newest last. The number is limited because a
        /// device can use a new connection ID for every request.
        var devices: CostBoundedCache<Requester, [Connection]>
    }

    private static let shardCount = 16
    private let shards: Shards<Shard>

    /// - Parameter bytes: The size limit of the last responses.
    init(bytes: Int) {
        // A smaller shard would refuse a device with thousands of rooms.
        let shardBytes = max(1 << 20, bytes / Self.shardCount)
        shards = Shards(Self.shardCount, of: Shard(devices: CostBoundedCache(max: shardBytes)))
    }

    /// Adds a poll. Returns all polls of its user, and the last response if the poll may wait.
    func insert(_ poll: Poll) -> (polls: [Poll], lastResponse: LastResponse?) {
        let (user, key) = (poll.userID, poll.request.connectionID)
        return shards.withLock(of: user) { shard in
            shard.polls[user, default: []].append(poll)
            let known = poll.request.mayWait ? shard.devices.find(key.device) : nil
            return (shard.polls[user]!, known?.last { $0.name == key.connection }?.lastResponse)
        }
    }

    /// Removes a poll, and records its response if there is one.
    func remove(_ poll: Poll, _ lastResponse: LastResponse?) {
        let (user, key) = (poll.userID, poll.request.connectionID)
        shards.withLock(of: user) { shard in
            if let lastResponse {
                var known =
                    shard.devices.find(key.device)?.filter { $0.name != key.connection } ?? []
                if known.count >= Connection.perDeviceMax { known.removeFirst() }
                known.append(Connection(name: key.connection, lastResponse: lastResponse))
                shard.devices.keep(known, key.device, cost: known.reduce(0) { $0 + $1.cost })
            }
            guard let index = shard.polls.index(forKey: user) else { return }
            shard.polls.values[index].removeAll { $0 === poll }
            if shard.polls.values[index].isEmpty { shard.polls.remove(at: index) }
        }
    }

    /// Returns the device's last sliding sync request with this body, if it is still known.
    func slidingRequest(of device: Requester, withBody body: [UInt8]) -> SlidingRequest? {
        let known = shards.withLock(of: device.userID) { $0.devices.find(device) }
        return known?.lazy.compactMap(\.lastResponse.caughtUp?.slidingRequest).first {
            $0.hasBody(body)
        }
    }

    func polls(of user: UserID) -> [Poll] { shards.withLock(of: user) { $0.polls[user] ?? [] } }

    var all: [Poll] {
        var all: [Poll] = []
        shards.forEach { all += $0.polls.values.joined() }
        return all
    }

    var count: Int {
        var count = 0
        shards.forEach { count += $0.polls.values.reduce(0) { $0 + $1.count } }
        return count
    }
}
