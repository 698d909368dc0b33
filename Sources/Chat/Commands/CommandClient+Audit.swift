import AuditLog
package import Homeserver
package import MatrixModel
package import Partitions
package import Primitives
import Queries
import Synchronization

/// Writes the audit log. A privileged action and its audit entry are committed atomically.
extension CommandClient {
    /// Submits an action together with its audit entry as one log entry of the control partition.
    /// For callers that cannot wait and that retry on their own.
    package func submit(
        _ action: Command.Action,
        as event: AuditEvent,
        _ done: @escaping @Sendable (CommandOutcome) -> Void
    ) {
        run(event.action) { [self] in
            guard let draft = try? await draft(of: event) else {
                return done(.unavailable("Cannot write the audit entry"))
            }
            node.submit(command(for: .audited(Audited(action, draft))), to: .control, done)
        }
    }

    /// Writes audit entries for events that are not commands, in one log entry.
    ///
    /// - Parameter partition: The audit partition, or a region's partition that queues the entries.
    package func record(
        _ events: [AuditEvent],
        in partition: PartitionID = .audit
    ) async throws(MatrixError) {
        var drafts: [AuditEntryDraft] = []
        for event in events { drafts.append(try await draft(of: event)) }
        _ = try await perform(.recordAuditEvents(RecordAuditEvents(drafts)), in: partition)
    }

    /// The region's partition that queues audit entries while the audit partition is unreachable.
    /// It is nil at other times, and if this node reaches no such partition.
    package var auditQueue: PartitionID? {
        guard reading.isUnreachable(.audit), let queue = node.lockQueue() else { return nil }
        return queue == .control ? nil : queue
    }

    /// Wraps a command with its audit entry, if the command must be audited.
    func audited(_ command: Command, in partition: PartitionID) async throws(MatrixError) -> Command
    {
        guard partition != .audit, let event = event(of: command.action) else { return command }
        var command = command
        command.action = .audited(Audited(command.action, try await draft(of: event)))
        return command
    }

    private func event(of action: Command.Action) -> AuditEvent? {
        if case .recordAuditEvents = action { return nil }
        var own = action.defaultAuditEvent
        if var event = AuditScope.event {
            event.subject = own?.subject ?? own?.actor ?? event.subject
            return event
        }
        guard let actor = own?.actor else { return own }
        guard !UserID(trusted: actor.raw).isServerNoticesUser else { return nil }
        own?.address = AuditScope.address?.description
        return own
    }

    /// Returns the audit entry of an event, with the IDs of the keys that encrypt it.
    package func draft(of event: AuditEvent) async throws(MatrixError) -> AuditEntryDraft {
        var event = event
        event.details.insert(AuditDetail("node", "\(node.number())"), at: 0)
        do {
            return AuditEntryDraft(
                event,
                month: try await monthKeys(),
                actorKey: try await keyID(of: event.actor),
                subjectKey: try await keyID(of: event.subject)
            )
        } catch { throw matrixError(of: error, "audit") }
    }

    private func keyID(of name: ByteString?) async throws -> UInt64 {
        guard let name, let user = UserID(name.raw) else { return 0 }
        if let known = try reading.keyID(of: user) { return known }
        return try await reading.latest([user]).account(user)?.keyID ?? 0
    }

    /// Returns the keys of the current audit month, and allocates them if necessary.
    package func monthKeys() async throws -> MonthKeys {
        let month = MonthKeys.month(at: time)
        func fits(_ keys: MonthKeys) -> Bool { keys.month == month && keys.areUsable(node.key) }
        if let known = cachedMonthKeys.withLock({ $0 }), fits(known) { return known }
        if reading.readsLocally, let local = try reading.localMonthKeys(upTo: month) {
            // A month can end during a network cut.
            if fits(local) || reading.isUnreachable(.audit) { return local }
        }
        _ = try await perform(.beginAuditMonth(BeginAuditMonth(month)), in: .audit)
        guard let keys = try await reading.monthKeys(month), fits(keys) else {
            throw MatrixError.unavailable(
                "The audit log's encryption keys for this month are not available yet"
            )
        }
        cachedMonthKeys.withLock { $0 = keys }
        return keys
    }

    /// Counts an event that a client can cause many times. The audit log receives one entry for
    /// each kind of event, account, network and minute. The call does not block.
    ///
    /// - Parameter event: An event without personal data, from a small fixed set.
    package func count(_ event: AuditEvent, of user: UserID?, network: String?) {
        let now = time
        let source = AuditCounters.Source(
            time: now.subtracting(milliseconds: now.milliseconds % CountAuditEvents.minute),
            user: user,
            network: network,
            event: event
        )
        auditCounters.withLock { $0.add(1, source) }
    }

    /// Sends the counts that are due to the audit log. Pass `all` to include the current minute
    /// when the node is about to stop.
    package func reportCountedEvents(all: Bool = false) async throws(MatrixError) {
        let now = time
        let counted = auditCounters.withLock { $0.take(at: all ? .distantFuture : now) }
        guard !counted.isEmpty else { return }
        do throws(MatrixError) {
            var counts: [CountAuditEvents.EventCount] = []
            for (source, count) in counted {
                var event = source.event
                event.address = source.network
                event.subject = source.user.map { ByteString($0) }
                counts.append(
                    .init(time: source.time, count: count, draft: try await draft(of: event))
                )
            }
            if let queue = auditQueue {
                let drafts = counts.map { counted in
                    var draft = counted.draft
                    draft.event.details.insert(AuditDetail("count", String(counted.count)), at: 0)
                    return draft
                }
                try await perform(.recordAuditEvents(RecordAuditEvents(drafts)), in: queue)
            } else {
                _ = try await perform(.countAuditEvents(CountAuditEvents(counts)), in: .audit)
            }
        } catch {
            auditCounters.withLock { for (source, count) in counted { $0.add(count, source) } }
            throw error
        }
    }
}
