import Homeserver
import MatrixModel
import Primitives

/// The detector of sessions that are used from two unrelated networks at once.
///
/// A device that moves leaves its old network. A stolen token instead makes the session return to
/// its first network again and again, and the detector counts those returns.
struct SessionDetector: Sendable {
    private static let returnsMin = 4.0
    /// The time without requests after which a session has left a network.
    private static let idleMilliseconds = 3 * minuteMilliseconds

    /// A session and an address family. A dual-stack device uses both families at once.
    private struct Key: Hashable, Sendable {
        let userID: UserID
        let deviceID: DeviceID
        let isIPv4: Bool
    }

    private struct Session: Evictable {
        /// The network that has been in use for the longest time.
        var first: IPAddress
        var firstSeenAt: WallTime
        /// The other network, if the latest request came from there.
        var other: IPAddress?
        var returns = DecayingCount(window: 30 * minuteMilliseconds)

        func weight(at now: WallTime) -> Double {
            returns.value(at: now) + (isFirstIdle(at: now) ? 0 : 1)
        }

        func isFirstIdle(at now: WallTime) -> Bool {
            now.milliseconds(since: firstSeenAt) > idleMilliseconds
        }
    }

    private var sessions: BoundedTable<Key, Session>

    init(capacity: Int) { sessions = BoundedTable(capacity: capacity) }

    var count: Int { sessions.entries.count }

    mutating func observe(_ use: Activity.SessionUse, at now: WallTime) -> Detection? {
        let key = Key(userID: use.userID, deviceID: use.deviceID, isIPv4: use.network.isIPv4)
        return sessions.update(key, at: now, initial: Session(first: use.network, firstSeenAt: now))
        { session in
            if session.isFirstIdle(at: now) {
                (session.first, session.other) = (use.network, nil)
            } else if !Self.areRelated(session.first, use.network) {
                session.other = use.network
                return nil
            }
            session.firstSeenAt = now
            guard let other = session.other else { return nil }
            session.other = nil
            let returns = session.returns.add(1, at: now).rounded()
            guard returns >= Self.returnsMin else { return nil }
            session.returns.reset()
            return Detection(
                .init(.sharedSession, userID: use.userID, network: other),
                deviceID: use.deviceID,
                evidence: """
                    A session that was in use from \(use.network) was also used from \(other). It \
                    alternated between the networks \(Int(returns)) times within about 30 minutes.
                    """
            )
        }
    }

    mutating func forget(_ users: Set<UserID>) {
        sessions.removeAll { key, _ in users.contains(key.userID) }
    }

    /// Removes the entries that no longer hold evidence.
    mutating func prune(at now: WallTime) { sessions.removeAll { $1.weight(at: now) < 0.25 } }

    /// Returns whether two addresses of one family share an IPv4 /16 or an IPv6 /32, as the
    /// addresses of one carrier's NAT or one company's proxies usually do.
    private static func areRelated(_ one: IPAddress, _ other: IPAddress) -> Bool {
        one.isIPv4 ? one.low >> 16 == other.low >> 16 : one.high >> 32 == other.high >> 32
    }
}
