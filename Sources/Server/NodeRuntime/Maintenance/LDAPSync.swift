package import Accounts
package import Configuration
import GatewayCore
package import Logging
import MatrixModel
import Observability
import Partitions
import Primitives
package import Providers
import Synchronization
import Platform

/// A service that locks the accounts of users who are removed from LDAP and unlocks those who
/// return.
///
/// Every node queries LDAP so that it can report the status. Only the leader of the control
/// partition changes accounts.
///
/// `@unchecked Sendable`: the state that `everySecond` changes is accessed only on the timer's
/// queue.
package final class LDAPSync: @unchecked Sendable {
    /// The operations on LDAP-linked accounts. All of them block.
    struct Accounts: Sendable {
        var members: @Sendable () throws -> [LDAPSyncPlan.Member]
        var lock: @Sendable (_ user: UserID, _ isLocked: Bool) throws -> Void
        var followGroups: @Sendable () throws -> Void
    }

    /// A condition that needs an administrator's attention.
    package enum Problem: Equatable {
        case failed(String)
        case suspicious(missing: Int, of: Int)
    }

    /// The shorter interval that is used after a failure.
    private static let retrySeconds = 30

    private let directory: LDAPDirectory
    private let accounts: Accounts
    private let pauseSeconds: Int
    private let leads: @Sendable () -> Bool
    private let logger: Logger
    private let timer = EverySecond("wbl-directory")
    private let found = Mutex<Problem?>(nil)
    private var next = MonotonicTime.zero
    private var wasLeader = false
    private var lastLogged: Problem?

    /// Creates the service.
    ///
    /// - Parameter leads: Returns whether this node leads the control partition.
    init(
        _ directory: LDAPDirectory,
        _ accounts: Accounts,
        pauseSeconds: Int,
        leads: @escaping @Sendable () -> Bool,
        logger: Logger
    ) {
        self.directory = directory
        self.accounts = accounts
        self.pauseSeconds = pauseSeconds
        self.leads = leads
        self.logger = logger
    }

    /// Creates the sync for the accounts of `service`. Returns nil if LDAP is not configured.
    package convenience init?(
        _ service: AccountService,
        _ settings: Configuration.LDAP,
        _ maintenance: NodeMaintenance,
        _ logger: Logger
    ) {
        guard let directory = service.ldap else { return nil }
        let (gateway, accounts) = (service.gateway, AccountAdministration(service))
        self.init(
            directory,
            Accounts(
                members: { try gateway.waiting { try await accounts.ldapMembers() } },
                lock: { user, isLocked in
                    try gateway.waiting { try await accounts.lock(user, byLDAP: isLocked) }
                },
                followGroups: { try gateway.waiting { try await accounts.syncLDAPGroups() } }
            ),
            pauseSeconds: settings.syncIntervalSeconds,
            leads: { maintenance.partitions.contains { $0.partition == .control && $0.isLeader } },
            logger: logger
        )
    }

    package func start() { timer.start { [self] in everySecond() } }
    package func stop() { timer.stop() }

    /// The problem found by this node's last LDAP query, if any.
    package var problem: Problem? { found.withLock { $0 } }

    /// Looks up all linked users in LDAP and returns the accounts to lock and unlock.
    package func makePlan() throws -> LDAPSyncPlan {
        do {
            let members = try accounts.members()
            let missing = try blocking { [directory] in
                try await directory.missing(among: members.flatMap(\.subjects))
            }
            let plan = LDAPSyncPlan(of: members, missing: missing)
            let isSuspicious = plan.isSuspicious
            found.withLock {
                $0 = isSuspicious ? .suspicious(missing: plan.missing.count, of: plan.total) : nil
            }
            return plan
        } catch let failure as LDAPFailure {
            found.withLock { $0 = .failed("\(failure)") }
            throw failure
        }
    }

    /// Locks and unlocks accounts according to `plan`.
    ///
    /// - Parameter isConfirmed: Whether an administrator confirmed the plan, however many users are
    ///   missing.
    package func apply(on plan: LDAPSyncPlan, isConfirmed: Bool) throws {
        var missing = isConfirmed || !plan.isSuspicious ? plan.missing : []
        for user in plan.returned { try accounts.lock(user, false) }
        for user in missing {
            do {
                try accounts.lock(user, true)
            } catch let error as MatrixError where error == .lastOwner {
                missing.removeAll { $0 == user }
                logger.log(
                    .warning,
                    "last owner is missing from LDAP; account not locked"
                )
            }
        }
        if isConfirmed || !plan.isSuspicious { try accounts.followGroups() }
        if isConfirmed { found.withLock { $0 = nil } }
        guard !missing.isEmpty || !plan.returned.isEmpty else { return }
        logger.log(
            .notice,
            "LDAP sync locked or unlocked accounts",
            [.count: LogValue(missing.count + plan.returned.count)]
        )
    }

    // MARK: =

    private func everySecond() {
        let leads = leads()
        defer { wasLeader = leads }
        // A new leader does not know when its predecessor last ran the sync.
        guard MonotonicTime.now >= next || leads && !wasLeader else { return }
        var pause = pauseSeconds
        do {
            let plan = try makePlan()
            if leads { try apply(on: plan, isConfirmed: false) }
        } catch {
            // Failures to read or lock accounts are logged elsewhere.
            pause = min(pause, Self.retrySeconds)
        }
        logChange(problem)
        next = MonotonicTime.now.adding(milliseconds: UInt64(pause) * 1_000)
    }

    /// Logs one message for each change of state.
    private func logChange(_ problem: Problem?) {
        defer { lastLogged = problem }
        switch (problem, lastLogged) {
        case (nil, nil), (.failed, .failed), (.suspicious, .suspicious): return
        case (nil, _): logger.log(.notice, "LDAP sync recovered")
        case (.failed(let reason), _):
            logger.log(
                .error,
                "LDAP query failed; LDAP logins and sync are unavailable",
                [.code: "E-LDAP-UNREACHABLE", .reason: LogValue(reason)]
            )
        case (.suspicious(let missing, _), _):
            logger.log(
                .error,
                "too many users missing from LDAP; locking requires confirmation",
                [.code: "E-LDAP-USERS-MISSING", .count: LogValue(missing)]
            )
        }
    }
}
