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

/// Sees to it that who leaves an organisation's directory gets in no more, and that who comes back does.
///
/// Every node asks the directory, so that any can say how things stand. The one that leads the control plane acts.
///
/// `@unchecked Sendable`: what `everySecond` changes belongs to the timer's queue.
package final class DirectoryWatch: @unchecked Sendable {
    /// The accounts that the directory opens. All of these block.
    struct Accounts: Sendable {
        var members: @Sendable () throws -> [RollCall.Member]
        var lock: @Sendable (_ user: UserID, _ isLocked: Bool) throws -> Void
        var followGroups: @Sendable () throws -> Void
    }

    /// What an operator has to know.
    package enum Trouble: Equatable {
        case failed(String)
        case suspicious(missing: Int, of: Int)
    }

    /// After a failure it is asked again sooner.
    private static let retrySeconds = 30

    private let directory: LDAPDirectory
    private let accounts: Accounts
    private let pauseSeconds: Int
    private let leads: @Sendable () -> Bool
    private let logger: Logger
    private let timer = EverySecond("wbl-directory")
    private let found = Mutex<Trouble?>(nil)
    private var next = MonotonicTime.zero
    private var led = false
    private var told: Trouble?

    /// - Parameter leads: whether this node leads the control plane.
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

    /// Creates the watch for the accounts of `service`. Returns nil if LDAP is not configured.
    package convenience init?(
        _ service: AccountService,
        _ settings: Configuration.LDAP,
        _ upkeep: Upkeep,
        _ logger: Logger
    ) {
        guard let directory = service.directory else { return nil }
        let (gateway, accounts) = (service.gateway, AccountAdministration(service))
        self.init(
            directory,
            Accounts(
                members: { try gateway.waiting { try await accounts.directoryMembers() } },
                lock: { user, isLocked in
                    try gateway.waiting { try await accounts.lock(user, byDirectory: isLocked) }
                },
                followGroups: { try gateway.waiting { try await accounts.followDirectoryGroups() } }
            ),
            pauseSeconds: settings.checkSeconds,
            leads: { upkeep.partitions.contains { $0.partition == .control && $0.isLeader } },
            logger: logger
        )
    }

    package func start() { timer.start { [self] in everySecond() } }
    package func stop() { timer.stop() }

    /// As the directory was when this node asked it last; nil where all is well.
    package var trouble: Trouble? { found.withLock { $0 } }

    /// Asks the directory for everybody.
    package func callRoll() throws -> RollCall {
        do {
            let members = try accounts.members()
            let missing = try blocking { [directory] in
                try await directory.missing(among: members.flatMap(\.subjects))
            }
            let roll = RollCall(of: members, missing: missing)
            let isSuspicious = roll.isSuspicious
            found.withLock {
                $0 = isSuspicious ? .suspicious(missing: roll.missing.count, of: roll.total) : nil
            }
            return roll
        } catch let failure as LDAPFailure {
            found.withLock { $0 = .failed("\(failure)") }
            throw failure
        }
    }

    /// - Parameter isConfirmed: a person said that it is right, however many are missing.
    package func act(on roll: RollCall, isConfirmed: Bool) throws {
        var missing = isConfirmed || !roll.isSuspicious ? roll.missing : []
        for user in roll.returned { try accounts.lock(user, false) }
        for user in missing {
            do {
                try accounts.lock(user, true)
            } catch let error as MatrixError where error == .lastOwner {
                missing.removeAll { $0 == user }
                logger.record(
                    .warning,
                    "last owner is missing from LDAP; account not locked"
                )
            }
        }
        if isConfirmed || !roll.isSuspicious { try accounts.followGroups() }
        if isConfirmed { found.withLock { $0 = nil } }
        guard !missing.isEmpty || !roll.returned.isEmpty else { return }
        logger.record(
            .notice,
            "LDAP sync locked or unlocked accounts",
            [.count: LogValue(missing.count + roll.returned.count)]
        )
    }

    // MARK: On the queue

    private func everySecond() {
        let leads = leads()
        defer { led = leads }
        // Who leads anew does not know when the one before asked.
        guard MonotonicTime.now >= next || leads && !led else { return }
        var pause = pauseSeconds
        do {
            let roll = try callRoll()
            if leads { try act(on: roll, isConfirmed: false) }
        } catch {
            // Where accounts cannot be read or locked, others say why.
            pause = min(pause, Self.retrySeconds)
        }
        tell(trouble)
        next = MonotonicTime.now.adding(milliseconds: UInt64(pause) * 1_000)
    }

    /// One line for each change.
    private func tell(_ trouble: Trouble?) {
        defer { told = trouble }
        switch (trouble, told) {
        case (nil, nil), (.failed, .failed), (.suspicious, .suspicious): return
        case (nil, _): logger.record(.notice, "LDAP sync recovered")
        case (.failed(let reason), _):
            logger.record(
                .error,
                "LDAP query failed; LDAP logins and sync are unavailable",
                [.code: "E-LDAP-UNREACHABLE", .reason: LogValue(reason)]
            )
        case (.suspicious(let missing, _), _):
            logger.record(
                .error,
                "too many users missing from LDAP; locking requires confirmation",
                [.code: "E-LDAP-USERS-MISSING", .count: LogValue(missing)]
            )
        }
    }
}
