import AuditLog
import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Primitives
import Projections
import Queries

/// A queued lock that a node has acknowledged.
struct AcknowledgedLock: Sendable {
    let user: UserID
    let queue: PartitionID
    let index: LogIndex
}

/// Audited logins and queued locks, which are part of the workload of regional accounts. They use
/// only the accounts that have no client.
extension Simulation {
    /// The prefix of a login's device ID, which is also the action of its audit entry.
    static let loginPrefix = "login at "

    /// Lets a node log a user in, or lock a user whose account is unreachable.
    func logInOrLock(at number: Int) throws {
        guard let process = nodes[number].process, let service = process.readPath?.service else {
            return
        }
        let node = process.node
        try checkEnforcement(by: node, service)
        let users = accounts.created.values.map(\.user).filter {
            $0.lowercased.raw.hasPrefix("@racer")
        }
        guard !users.isEmpty, accounts.random.happens(.perMille(300)) else { return }
        let user = accounts.random.one(of: users.sorted())
        guard let keyID = try? service.keyID(of: user) else { return }
        let home = node.partition(of: user)
        guard service.isUnreachable(home), let queue = node.lockQueue else {
            let name = Self.loginPrefix + "\(now)"
            let device = AddDevice(
                userID: user,
                deviceID: DeviceID(trusted: name),
                tokenMAC: Array(name.utf8),
                displayName: nil
            )
            let draft = AuditEntryDraft(
                AuditEvent(name),
                month: MonthKeys(month: 0, names: 0, details: 0)
            )
            return submitOnce(.audited(Audited(.addDevice(device), draft)), to: home, at: number)
        }
        let lock = LockAccount(userID: user, for: .byAdministrator, isLocked: true)
        submitOnce(.queueLock(QueueLock(lock, keyID: keyID, home: home)), to: queue, at: number) {
            [locks = accounts.locks] outcome in
            guard case .completed(_, let index) = outcome else { return }
            locks.change { $0.append(AcknowledgedLock(user: user, queue: queue, index: index)) }
        }
    }

    /// Checks that a node that has a queued lock enforces it before, during and after its delivery.
    private func checkEnforcement(by node: Node<SimulatedStore>, _ service: ReadService) throws {
        let rows = node.view()
        guard rows.withheld.isEmpty, node.topology.isMultiRegion,
            (try? rows.reader(.control).regionRecovery() == nil) == true
        else { return }
        for lock in accounts.locks.change({ $0 }) where rows.applied(lock.queue) >= lock.index {
            guard (try? service.localView().account(lock.user))?.locks == [] else { continue }
            throw Violation("a pending lock is enforced", "node \(node.number) admits \(lock.user)")
        }
    }

    /// Checks the committed logins and locks after the cluster has converged.
    func checkLoginsAndLocks(in view: (PartitionID) -> StateReader) throws {
        var audited: [ByteString: Int] = [:]
        for case .auditEntryAdded(let added) in references[slots[.audit]].entries.flatMap(\.facts) {
            audited[ByteString(AuditEntry(added.leaf)?.action ?? ""), default: 0] += 1
        }
        for fact in slots.partitions.flatMap({ references[slots[$0]].entries.flatMap(\.facts) }) {
            switch fact {
            case .deviceAdded(let login) where login.deviceID.raw.hasPrefix(Self.loginPrefix):
                report.auditedLogins += 1
                let count = audited[ByteString(login.deviceID), default: 0]
                guard count != 1 else { continue }
                throw Violation(
                    "every login reaches the audit log once",
                    "\(login.deviceID) has \(count) entries"
                )
            case .lockRequested(let queued) where queued.stage == .queued:
                report.queuedLocks += 1
                let (user, home) = (queued.request.lock.userID, view(queued.request.home))
                // A lost region takes the locks that only it had received with it.
                guard try home.restarts().isEmpty, try home.account(user)?.locks != .byAdministrator
                else { continue }
                throw Violation("a pending lock applies", "\(user) is not locked")
            default: break
            }
        }
    }
}
