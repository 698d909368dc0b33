package import Homeserver
package import MatrixModel
package import Primitives

/// The anomaly detectors of one node. They receive the activity of all nodes, and return the
/// attacks that it reveals. All tables have a fixed capacity.
///
/// Each node sends a summary of its clients' activity to all nodes once per second, and applies
/// throttles by itself. The leader of the control partition signs out or locks the account, and
/// stores the detection. A restart clears the counts, but not the baselines or the detections.
///
/// `LoginDetector`, `SessionDetector` and `UserProfile` contain the rules and their thresholds. A
/// *network* is one IPv4 address or one IPv6 /48. A failed login is a wrong password, a wrong
/// second factor, or an attempt that a rate limit refused. The thresholds were tuned on the
/// synthetic users of `warbler-sim --detection`, seeds 1 to 5, so measure with other seeds.
///
/// The detectors have these blind spots:
/// - An attacker can raise a baseline over several days.
/// - An incremental sync of up to 16 KiB and the messages that a bridge sends with its `as_token`
///   are not counted. Other syncs count in full, so a large first sync can cause a detection.
/// - Guesses at an LDAP user without an account are counted for each spelling of the name.
/// - An attacker who keeps using a throttle's allowance blocks other users' first login from that
///   network.
package struct AnomalyDetectors: Sendable {
    /// The parameters of the detectors. Production changes only `usesBaselines`.
    package struct Settings: Sendable {
        package var usesBaselines = true
        package var dayMilliseconds = millisecondsPerDay
        /// The factor for the smallest volumes that count as bulk reading or spam.
        package var volumeScale = 1.0
        /// The maximum number of accounts, and of networks, whose logins are tracked.
        package var loginsMax = 20_000
        /// The maximum number of sessions, and of users, whose activity is tracked.
        package var usersMax = 100_000

        package init() {}
    }

    private let settings: Settings
    private var logins: LoginDetector
    private var sessions: SessionDetector
    private var users: BoundedTable<UserID, UserProfile>
    private var day: UInt64?
    private var nextPruning = WallTime.zero

    package init(_ settings: Settings) {
        self.settings = settings
        logins = LoginDetector(capacity: settings.loginsMax)
        sessions = SessionDetector(capacity: settings.usersMax)
        users = BoundedTable(capacity: settings.usersMax)
    }

    /// The number of entries in all tables.
    package var count: Int { logins.count + sessions.count + users.entries.count }

    /// Processes the activity of one node, and returns the detections that it causes. An attack
    /// that continues causes further detections with the same subject.
    ///
    /// - Parameter stored: Returns the baseline that `advance` last returned for a user. It is
    ///   called only for a user who is not in memory.
    package mutating func observe(
        _ activity: Activity,
        at now: WallTime,
        stored: (UserID) -> Baseline?
    ) -> [Detection] {
        var found: [Detection] = []
        for login in activity.logins { logins.observe(login, at: now, into: &found) }
        let scale = settings.volumeScale
        for use in activity.sessions {
            if let shared = sessions.observe(use, at: now) { found.append(shared) }
            guard use.amounts != .zero else { continue }
            withProfile(of: use.userID, at: now, stored) {
                $0.observe(use, at: now, scale: scale, into: &found)
            }
        }
        let hour = Int(now.milliseconds % settings.dayMilliseconds * 24 / settings.dayMilliseconds)
        for action in activity.adminActions {
            withProfile(of: action.userID, at: now, stored) {
                if let unusual = $0.observe(action, hour: hour, at: now) { found.append(unusual) }
            }
        }
        return found
    }

    /// Notes that a user has received a role with further permissions.
    package mutating func noteRoleChange(
        of user: UserID,
        to role: String,
        at now: WallTime,
        stored: (UserID) -> Baseline?
    ) {
        withProfile(of: user, at: now, stored) { $0.noteRoleChange(to: role, at: now) }
    }

    /// Removes stale entries. At the first call of a new day, also learns the past day and returns
    /// the baselines that changed, which the caller should store.
    package mutating func advance(to now: WallTime) -> [UserID: Baseline] {
        if now >= nextPruning {
            nextPruning = now.adding(milliseconds: hourMilliseconds)
            logins.prune(at: now)
            sessions.prune(at: now)
        }
        let today = now.milliseconds / settings.dayMilliseconds
        defer { day = max(day ?? 0, today) }
        guard let day, today > day else { return [:] }
        guard settings.usesBaselines else {
            users.removeAll { $1.weight(at: now) < 0.01 }
            return [:]
        }
        var learned: [UserID: Baseline] = [:]
        users.updateAll { user, profile in
            if profile.endDay() { learned[user] = profile.baseline }
        }
        users.removeAll { learned[$0] == nil && $1.weight(at: now) < 0.01 }
        return learned
    }

    /// Removes everything that the detectors know about the given users.
    package mutating func forget(_ gone: Set<UserID>) {
        guard !gone.isEmpty else { return }
        sessions.forget(gone)
        for user in gone {
            logins.forget(user)
            users.remove(user)
        }
    }

    private mutating func withProfile(
        of user: UserID,
        at now: WallTime,
        _ stored: (UserID) -> Baseline?,
        _ body: (inout UserProfile) -> Void
    ) {
        let usesBaselines = settings.usesBaselines
        users.update(
            user,
            at: now,
            initial: UserProfile((usesBaselines ? stored(user) : nil) ?? Baseline()),
            body
        )
    }
}
