import Encryption
import MatrixModel
package import Primitives
import Projections

extension SetPusher {
    /// The maximum number of pushers for one user. A further pusher replaces the oldest.
    package static let perUserMax = 32

    static func scope(of user: UserID) -> ByteString { "pushers\u{0}\(user)" }
    package var scopes: [ByteString] { [Self.scope(of: userID)] }
    package var isAllowedOnLowDisk: Bool { content.isEmpty }
    package var bytesRecorded: Int { content.count + Command.entryOverheadBytes }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let all = try decider.rows.allPushers(of: userID)
        func removal(_ id: PusherID) -> Fact { .pusherSet(PusherSet(userID: userID, id: id)) }
        guard !content.isEmpty else {
            return all.contains { $0.id == id }
                ? .append([removal(id)], .done) : .repeated(.done, after: .zero)
        }
        return try decider.withKey(userID) { decider, key in
            let binding = ItemBinding.pusher(userID, id)
            // Apps set the same pusher again at every launch.
            if let known = all.first(where: { $0.id == id })?.row, known.deviceID == deviceID,
                try !decider.keys.generationRows.isCompromised(item: known.sealed),
                decider.decrypt(known.sealed, binding, key) == content
            {
                return .repeated(.done, after: .zero)
            }
            var others = all.filter { $0.id != id }
            var facts: [Fact] = []
            for other in others
            where try decider.rows.device(userID, other.row.deviceID) == nil {
                facts.append(removal(other.id))
                others.removeAll { $0.id == other.id }
            }
            for other in others.prefix(max(0, others.count + 1 - Self.perUserMax)) {
                facts.append(removal(other.id))
            }
            let set = PusherSet(
                userID: userID,
                id: id,
                deviceID: deviceID,
                setAt: context.now,
                sealed: decider.encrypt(content, binding, key)
            )
            return .append(facts + [.pusherSet(set)], .done)
        }
    }
}

extension RecordPushProgress {
    /// The command is idempotent.
    package static var storesResult: Bool { false }

    /// No scope is needed: only one node pushes at a time, so the position only advances, whatever
    /// is in flight.
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let rows = decider.rows
        let key = rows.keys.pushed(pushed.userID, pushed.id, PartitionID(pushed.partition))
        guard try rows[rows.keys.pusher(pushed.userID, pushed.id)] != nil,
            try rows.counter(key) < pushed.position
        else { return .repeated(.done, after: .zero) }
        return .append([.eventsPushed(pushed)], .done)
    }
}

extension RecordPushBatch {
    package static let countMax = 1_000
    /// The command is safe to repeat.
    package static var storesResult: Bool { false }

    /// The command reads no rows. Applying a fact skips a removed pusher, and a delayed command that
    /// moves a position back can only repeat notifications.
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        pushed.isEmpty
            ? .repeated(.done, after: .zero) : .append(pushed.map { .eventsPushed($0) }, .done)
    }
}
