import Homeserver
import MatrixModel
import Primitives

/// The detector of password guessing (many failures for one account) and password spraying
/// (failures for many accounts).
struct LoginDetector: Sendable {
    private static let guessesMin = 18.0
    /// The number of names with which a network without successful logins counts as spraying.
    private static let namesMin = 10
    /// The threshold for a network with many successful logins, which one account can produce.
    private static let namesMax = 60
    /// The number of a network's users that are tracked. Every third user may mistype their name.
    private static let usersMax = 750
    private static let namesOfClusterMin = 40.0
    /// The number of one user's hourly logins that raise the threshold for all networks. Without
    /// this limit, an attacker with one account could raise the threshold to any value.
    private static let successesOfNameMax = 10.0
    private static let windowMilliseconds = 24 * hourMilliseconds

    /// The name that an attempt used. A name without an account is treated like any other, because
    /// a throttle would otherwise reveal which accounts exist.
    private enum Target: Hashable {
        case account(UserID)
        case unknown(nameHash: UInt32)
    }

    private struct Account: Evictable {
        var failures = DecayingCount(window: windowMilliseconds)
        /// The state of a Boyer-Moore majority vote over the networks of the failures.
        var network: IPAddress
        var lead = 0

        func weight(at now: WallTime) -> Double { failures.value(at: now) }
    }

    private struct Network: Evictable {
        /// The names whose latest attempt from the network failed, oldest first.
        var failedNames: [(hash: UInt32, time: WallTime)] = []
        var successes = DecayingCount(window: windowMilliseconds)
        /// The latest successful login of each name.
        var users: [UInt32: WallTime] = [:]
        /// The time until which the network is a known source of spraying.
        var reportedUntil = WallTime.zero

        /// Removes old users. A user is kept for longer than the failures that the user explains.
        mutating func expireUsers(at now: WallTime) {
            users = users.filter { now.milliseconds(since: $0.value) < 2 * windowMilliseconds }
        }

        func weight(at now: WallTime) -> Double {
            let recent = failedNames.count { now.milliseconds(since: $0.time) < windowMilliseconds }
            return Double(recent) + min(successes.value(at: now), Double(namesMax)) / 2
        }
    }

    private var accounts: BoundedTable<Target, Account>
    private var networks: BoundedTable<IPAddress, Network>
    /// The failed names and the successes of all networks, which reveal spraying from a botnet.
    private var failedNames = DecayingCount(window: hourMilliseconds)
    private var successes = DecayingCount(window: hourMilliseconds)
    private var successesByName: BoundedTable<UInt32, DecayingCount>

    init(capacity: Int) {
        accounts = BoundedTable(capacity: capacity)
        networks = BoundedTable(capacity: capacity)
        successesByName = BoundedTable(capacity: capacity)
    }

    var count: Int {
        accounts.entries.count + networks.entries.count + successesByName.entries.count
    }

    mutating func observe(_ login: Activity.Login, at now: WallTime, into found: inout [Detection])
    {
        guard !login.succeeded else { return noteSuccess(login, at: now) }
        if let guessing = guessing(login, now) { found.append(guessing) }
        if let spraying = spraying(login, now) { found.append(spraying) }
    }

    mutating func forget(_ user: UserID) { accounts.remove(.account(user)) }

    /// Removes the entries that no longer hold evidence.
    mutating func prune(at now: WallTime) {
        accounts.removeAll { $1.weight(at: now) < 0.25 }
        networks.removeAll { $1.weight(at: now) < 0.25 }
        successesByName.removeAll { $1.weight(at: now) < 0.25 }
    }

    private mutating func noteSuccess(_ login: Activity.Login, at now: WallTime) {
        let none = DecayingCount(window: hourMilliseconds)
        let own = successesByName.update(login.nameHash, at: now, initial: none) {
            $0.add(1, at: now)
        }
        if own <= Self.successesOfNameMax { successes.add(1, at: now) }
        // A success explains the failures of its own network only. Otherwise, the victim's logins
        // would hide an attack.
        if let user = login.userID, let account = accounts.entries[.account(user)],
            account.network == login.network, Double(account.lead) >= account.weight(at: now) / 2
        {
            accounts.remove(.account(user))
        }
        let hadFailed = networks.update(login.network, at: now, initial: Network()) { network in
            network.successes.add(1, at: now)
            if network.users.count < Self.usersMax { network.users[login.nameHash] = now }
            let before = network.failedNames.count
            network.failedNames.removeAll { $0.hash == login.nameHash }
            return network.failedNames.count < before
        }
        if hadFailed { failedNames.add(-1, at: now) }
    }

    private mutating func guessing(_ login: Activity.Login, _ now: WallTime) -> Detection? {
        let (user, network) = (login.userID, login.network)
        let target = user.map(Target.account) ?? .unknown(nameHash: login.nameHash)
        let account = accounts.update(target, at: now, initial: Account(network: network)) {
            if $0.lead == 0 { $0.network = network }
            // Votes expire together with the failures that cast them.
            let failures = Int($0.failures.add(1, at: now).rounded(.up))
            $0.lead = min($0.lead + ($0.network == network ? 1 : -1), failures)
            return $0
        }
        let failures = account.failures.value(at: now)
        guard failures.rounded() >= Self.guessesMin else { return nil }
        accounts.remove(target)
        // A network that sent only a few of the guesses may be the victim's.
        let source = Double(account.lead) >= failures / 2 ? account.network : nil
        guard user != nil || source != nil else { return nil }
        let name = user == nil ? "A user name without an account" : "The account"
        return Detection(
            .init(.passwordGuessing, userID: user, network: source),
            evidence: """
                \(name) had \(Int(failures.rounded())) failed logins within \
                about a day, \(source == nil ? "from several networks" : "mostly from one network"). \
                The threshold is \(Int(Self.guessesMin)).
                """
        )
    }

    private mutating func spraying(_ login: Activity.Login, _ now: WallTime) -> Detection? {
        var isNewName = false
        let found = networks.update(login.network, at: now, initial: Network()) {
            network -> Detection? in
            network.failedNames.removeAll {
                now.milliseconds(since: $0.time) >= Self.windowMilliseconds
            }
            guard !network.failedNames.contains(where: { $0.hash == login.nameHash }) else {
                return nil
            }
            network.failedNames.append((login.nameHash, now))
            isNewName = network.reportedUntil <= now
            let successes = Int(network.successes.value(at: now).rounded())
            network.expireUsers(at: now)
            let threshold = max(
                min(Self.namesMin + successes / 2, Self.namesMax),
                network.users.count / 3
            )
            let names = network.failedNames.count
            guard names >= threshold else { return nil }
            network.failedNames = []
            network.reportedUntil = now.adding(milliseconds: Self.windowMilliseconds)
            return Detection(
                .init(.passwordSpraying, network: login.network),
                evidence: """
                    Logins from the network failed for \(names) different user names within a \
                    day, and \(successes) logins succeeded. The threshold is \(threshold) names.
                    """
            )
        }
        guard found == nil, isNewName else { return found }
        let names = failedNames.add(1, at: now)
        let threshold = Self.namesOfClusterMin + successes.value(at: now) / 2
        guard names >= threshold else { return nil }
        failedNames.reset()
        return Detection(
            .init(.passwordSpraying),
            evidence: """
                Logins failed for \(Int(names)) combinations of user name and network within \
                about an hour. The threshold is \(Int(threshold)). No single network is responsible.
                """
        )
    }
}
