import HTTPService
package import Homeserver
package import Identity
package import MatrixModel
package import Primitives
import Queries
import Synchronization

/// A bounded buffer of the activity that anomaly detection has not yet processed, together with the
/// throttles that detections have imposed. It records nothing until it is enabled.
package final class ActivityRecorder: Sendable {
    private struct Source: Hashable {
        let userID: UserID
        let deviceID: DeviceID
        let network: IPAddress
    }

    private struct Buffer {
        var activity = Activity()
        /// The position of each source in `activity.sessions`.
        var positions: [Source: Int] = [:]
    }

    private let enabled = Atomic(false)
    private let buffer = Mutex(Buffer())
    /// Whether `throttles` has entries, so that requests normally skip its lock.
    private let hasThrottles = Atomic(false)
    private let throttles = Mutex<Set<Detection.Subject>>([])

    var isEnabled: Bool { enabled.load(ordering: .relaxed) }

    /// Starts recording. The caller must then call `take` regularly.
    package func enable() { enabled.store(true, ordering: .relaxed) }

    /// Records a request of a session, and adds `amount` to one of its measures.
    package func record(
        _ session: Session,
        from address: IPAddress,
        _ measure: Activity.Measure = .messages,
        amount: Int = 0
    ) {
        guard isEnabled else { return }
        let network = address.site
        let source = Source(userID: session.userID, deviceID: session.deviceID, network: network)
        buffer.withLock { buffer in
            var position = buffer.activity.sessions.count
            if let known = buffer.positions[source] {
                position = known
            } else {
                guard position < Activity.itemsMax else { return }
                buffer.positions[source] = position
                buffer.activity.sessions.append(
                    .init(userID: source.userID, deviceID: source.deviceID, network: network)
                )
            }
            buffer.activity.sessions[position].amounts[measure.rawValue] &+= UInt64(amount)
        }
    }

    /// Records a login attempt.
    package func record(_ login: Activity.Login) {
        guard isEnabled else { return }
        buffer.withLock {
            if $0.activity.logins.count < Activity.itemsMax { $0.activity.logins.append(login) }
        }
    }

    func record(_ action: Activity.AdminAction) {
        guard isEnabled else { return }
        buffer.withLock {
            guard $0.activity.adminActions.count < Activity.itemsMax else { return }
            $0.activity.adminActions.append(action)
        }
    }

    /// Removes and returns the recorded activity.
    package func take() -> Activity {
        buffer.withLock { buffer in
            let activity = buffer.activity
            buffer.activity = Activity()
            buffer.positions.removeAll(keepingCapacity: !activity.sessions.isEmpty)
            return activity
        }
    }

    /// Replaces the throttles with those of the given detections.
    package func throttle(_ subjects: [Detection.Subject]) {
        let keys = subjects.map { $0.kind == .sharedSession ? $0 : $0.origin }
        throttles.withLock { $0 = Set(keys) }
        hasThrottles.store(!keys.isEmpty, ordering: .relaxed)
    }

    func isThrottled(_ subject: @autoclosure () -> Detection.Subject) -> Bool {
        guard hasThrottles.load(ordering: .relaxed) else { return false }
        let subject = subject()
        return throttles.withLock { $0.contains(subject) }
    }
}

/// Reports activity to anomaly detection, and enforces its throttles.
extension Gateway {
    /// The users who have a privileged role, according to the in-memory cache.
    package var privilegedUsers: [UserID] { roles.users { $0.isPrivileged } }

    /// Returns the users who have gained permissions since the previous call, with their new roles.
    package func takePromotions() -> [UserID: Role] { roles.takePromotions() }

    /// Returns the additional cost of a password guess from `address`. It is empty unless a
    /// detection throttles the network.
    package func throttleCosts(ofGuessFrom address: IPAddress) -> [Cost] {
        let network = address.site
        guard
            activity.isThrottled(.init(.passwordGuessing, network: network))
                || activity.isThrottled(.init(.passwordSpraying, network: network))
        else { return [] }
        return [Cost(.throttledGuess, ByteString(network.description))]
    }

    /// Records an admin command.
    ///
    /// - Throws: `M_LIMIT_EXCEEDED` if a detection throttles the user.
    package func observe(_ action: Activity.AdminAction) throws(MatrixError) {
        if activity.isThrottled(.init(.privilegedAction, userID: action.userID)) {
            try limit(.throttledGuess, action.userID)
        }
        activity.record(action)
    }

    /// Records an authenticated request.
    ///
    /// - Throws: `M_LIMIT_EXCEEDED` if a detection throttles the request.
    func observe(
        _ session: Session,
        from address: IPAddress,
        calling endpoint: BoundEndpoint
    ) throws(MatrixError) {
        let measure = endpoint.measure
        if activity.isThrottled(
            .init(.sharedSession, userID: session.userID, network: address.site)
        ) {
            try limit(.throttledRequest, ByteString("\(session.userID) \(address.site)"))
        }
        if let measure { try checkThrottle(of: measure, for: session.userID) }
        activity.record(session, from: address, amount: measure == .messages ? 1 : 0)
    }

    fileprivate func checkThrottle(
        of measure: Activity.Measure,
        for user: UserID
    ) throws(MatrixError) {
        let kind: DetectionKind =
            measure == .messages || measure == .invitations ? .spam : .bulkReading
        if activity.isThrottled(.init(kind, userID: user)) {
            try limit(.throttledRequest, ByteString("\(user) \(kind.name)"))
        }
    }
}

extension Call {
    /// Records invitations that the caller sends.
    ///
    /// - Throws: `M_LIMIT_EXCEEDED` if a detection throttles the caller.
    package func observeInvitations(_ count: Int) throws(MatrixError) {
        try gateway.checkThrottle(of: .invitations, for: user)
        gateway.activity.record(session, from: request.remoteAddress, .invitations, amount: count)
    }
}

extension EndpointDescriptor {
    private static let historyPrefixes = [
        "/rooms/{roomId}/messages", "/rooms/{roomId}/context/", "/rooms/{roomId}/relations/",
        "/rooms/{roomId}/event/", "/rooms/{roomId}/threads", "/notifications", "/search",
    ]

    /// The quantity to which the endpoint's requests contribute, if any.
    var measure: Activity.Measure? {
        if rate == .download { return .downloadBytes }
        if path.hasPrefix("/rooms/{roomId}/send/") { return .messages }
        return Self.historyPrefixes.contains { path.hasPrefix($0) } ? .historyBytes : nil
    }
}
