import Credentials
import HTTPService
package import Homeserver
package import MatrixModel
import Primitives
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

    /// Records a request of a credential, and adds `amount` to one of its measures.
    fileprivate func record(
        _ amount: Int,
        as measure: Activity.Measure,
        by user: UserID,
        on device: DeviceID,
        from network: IPAddress
    ) {
        guard isEnabled else { return }
        let source = Source(userID: user, deviceID: device, network: network)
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

    /// Records an admin command.
    ///
    /// - Throws: `M_LIMIT_EXCEEDED` if a detection throttles the user.
    package func observe(_ action: Activity.AdminAction) throws(MatrixError) {
        if activity.isThrottled(.init(.privilegedAction, userID: action.userID)) {
            try limit(.throttledGuess, action.userID)
        }
        activity.record(action)
    }

    /// Records the history that the server has read on a user's behalf, outside any request.
    package func recordHistory(bytes: Int, for user: UserID) {
        activity.record(
            bytes,
            as: .historyBytes,
            by: user,
            on: DeviceID(credential: "server"),
            from: .none
        )
    }

    /// Throws `M_LIMIT_EXCEEDED` if a detection throttles this activity of the user.
    package func checkThrottle(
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
    /// Records a use of the caller's credential, and adds `amount` to a measure of its account.
    package func record(_ amount: Int, as measure: Activity.Measure) {
        guard gateway.activity.isEnabled, let user = actingUser else { return }
        let site = request.remoteAddress.site
        let device: DeviceID
        if let own = authenticated?.session.deviceID, authenticated?.appService == nil {
            device = own
        } else if case .oneNetwork(let name) = holder?.use {
            device = DeviceID(credential: name)
        } else {
            guard amount > 0 else { return }
            // With one name for each network, the credential never appears to be shared.
            device = DeviceID(credential: site.description)
        }
        gateway.activity.record(amount, as: measure, by: user, on: device, from: site)
    }

    /// Throws `M_LIMIT_EXCEEDED` if a detection throttles this activity of the caller's account.
    package func checkThrottle(of measure: Activity.Measure) throws(MatrixError) {
        if let user = actingUser { try gateway.checkThrottle(of: measure, for: user) }
    }

    /// Applies the throttle of a measure, and then records the amount.
    package func observe(_ amount: Int, as measure: Activity.Measure) throws(MatrixError) {
        try checkThrottle(of: measure)
        record(amount, as: measure)
    }

    func checkSharedSessionThrottle() throws(MatrixError) {
        let address = request.remoteAddress
        guard let user = actingUser,
            gateway.activity.isThrottled(.init(.sharedSession, userID: user, network: address.site))
        else { return }
        try gateway.limit(.throttledRequest, ByteString("\(user) \(address.site)"))
    }
}

extension DeviceID {
    private static let credentialPrefix = "credential:"

    /// Creates the name under which anomaly detection tracks a credential that has no device.
    fileprivate init(credential name: String) { self.init(trusted: Self.credentialPrefix + name) }

    /// Whether the ID has the form of such a name. A client can also choose it for a real device.
    package var namesCredential: Bool { raw.hasPrefix(Self.credentialPrefix) }
}
