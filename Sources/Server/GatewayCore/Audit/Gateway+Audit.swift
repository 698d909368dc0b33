import AuditLog
import HTTPService
package import Homeserver
import Identity
package import MatrixModel
import Primitives
import Reading
import Synchronization

/// Writes the record: no line, no act.
extension Gateway {
    /// Lines of what is no command, in one entry.
    package func record(_ acts: [AuditAct]) async throws(MatrixError) {
        var drafts: [LineDraft] = []
        for act in acts { drafts.append(try await draft(of: act)) }
        _ = try await perform(.noteActs(NoteActs(drafts)), in: .audit)
    }

    package func record(_ act: AuditAct) async throws(MatrixError) { try await record([act]) }

    /// A command with its line, where it is to have one.
    func audited(_ command: Command, in partition: PartitionID) async throws(MatrixError) -> Command
    {
        guard partition != .audit, let act = act(of: command.action) else { return command }
        var command = command
        command.action = .audited(Audited(command.action, try await draft(of: act)))
        return command
    }

    private func act(of action: Command.Action) -> AuditAct? {
        var own = action.ownAct
        if var act = AuditScope.act {
            act.subject = own?.subject ?? own?.actor ?? act.subject
            return act
        }
        guard let actor = own?.actor else { return own }
        guard !UserID(trusted: actor.raw).isSpeaker else { return nil }
        own?.address = AuditScope.address?.description
        return own
    }

    package func draft(of act: AuditAct) async throws(MatrixError) -> LineDraft {
        var act = act
        act.details.insert(AuditDetail("node", "\(node.number())"), at: 0)
        do {
            return LineDraft(
                act,
                month: try await monthKeys(),
                actorKey: try await keyID(of: act.actor),
                subjectKey: try await keyID(of: act.subject)
            )
        } catch { throw explanation(of: error, "audit") }
    }

    private func keyID(of name: ByteString?) async throws -> UInt64 {
        guard let name, let user = UserID(name.raw) else { return 0 }
        if let known = try reading.keyID(of: user) { return known }
        return try await account(user)?.keyID ?? 0
    }

    private func monthKeys() async throws -> MonthKeys {
        let month = MonthKeys.month(at: time)
        func fits(_ keys: MonthKeys) -> Bool { keys.month == month && keys.areAlive(node.key) }
        if let known = sealingMonth.withLock({ $0 }), fits(known) { return known }
        _ = try await perform(.beginMonth(BeginMonth(month)), in: .audit)
        guard let keys = try await reading.monthKeys(month), fits(keys) else {
            throw MatrixError.unavailable(
                "The audit log's encryption keys for this month are not available yet"
            )
        }
        sealingMonth.withLock { $0 = keys }
        return keys
    }

    /// Counts a failed login, for `reportFailedLogins` to write to the audit log.
    package func countFailedLogin(from source: FailedLogins.Source) {
        failedLogins.withLock { $0.add(1, source) }
    }

    /// Hands over the failed logins of minutes that are over; of all, where the node is about to stop.
    package func reportFailedLogins(all: Bool = false) async throws(MatrixError) {
        let now = time
        let counted = failedLogins.withLock { $0.take(at: all ? .distantFuture : now) }
        guard !counted.isEmpty else { return }
        do throws(MatrixError) {
            var tallies: [CountFailures.Tally] = []
            for (source, count) in counted {
                let act = AuditAct(
                    "login",
                    .failed,
                    address: source.network,
                    subject: source.user.map { ByteString($0) }
                )
                tallies.append(
                    .init(time: source.time, count: count, draft: try await draft(of: act))
                )
            }
            _ = try await perform(.countFailures(CountFailures(tallies)), in: .audit)
        } catch {
            failedLogins.withLock { for (source, count) in counted { $0.add(count, source) } }
            throw error
        }
    }
}
