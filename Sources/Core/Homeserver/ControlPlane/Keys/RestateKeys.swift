import Encryption
import Keyspace
import MatrixModel
package import Primitives
import Projections

/// Takes the key partition one step further in restating its live keys under the wrap epoch in
/// use.
///
/// Destroying a key is final once nothing that survives can unwrap it. So the key partition states
/// everything again under a younger wrap epoch; then the log before that, and the older epochs, can
/// go (architecture 2.6). One command is one step of it, and begins where the rows say the last one
/// ended.
package struct RestateKeys: CommandPayload {
    package var epoch: UInt32
    /// Keys in one step.
    package var limit: Int
    package init(epoch: UInt32, limit: Int) {
        self.epoch = epoch
        self.limit = limit
    }

    package static var kind: UInt8 { 52 }

    package func encode(into writer: inout ByteWriter) {
        writer.u32(epoch)
        writer.varint(limit)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        epoch = try reader.u32()
        limit = try reader.count(limit: Command.itemsMax)
    }

    package static var isRemembered: Bool { false }
    package var scopes: [ByteString] { ["keys restated"] }
    package var relieves: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard let wrapper = decider.keys.wrapper, wrapper.epoch.number == epoch else {
            return .rejected(
                MatrixError(
                    .unknown,
                    "Cannot re-wrap the keys because a different key epoch is active",
                    status: 409
                )
            )
        }
        let state = try decider.rows.keyErasure()
        guard state.epoch == epoch else { return try begin(state, in: &decider, context) }
        guard !state.isComplete else { return .repeated(.done, after: .zero) }
        let rows = try decider.rows.wrappedKeys(
            state.through + 1..<max(state.through + 1, state.end),
            limit: limit
        )
        var fact = KeysRestated(
            epoch: epoch,
            through: rows.last?.id ?? state.through,
            isLast: rows.count < limit,
            keys: [],
            destroyed: []
        )
        for (id, wrapped) in rows {
            if wrapped.isEmpty {
                fact.noteDestroyed(id)
            } else if let again = rewrap(wrapped, with: wrapper, in: &decider) {
                fact.keys.append(KeysRestated.Key(id: id, wrapped: again))
            } else {
                // Its old form may yet be repaired; without its old epoch it never could be.
                return .rejected(
                    MatrixError(
                        .unknown,
                        "Cannot decrypt key \(id), so the keys were not re-wrapped",
                        status: 503
                    )
                )
            }
        }
        return .append([.keysRestated(fact)], .done)
    }

    private func begin(
        _ state: KeyErasureRow,
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        // What is under way would lie before the beginning and go with it.
        guard context.isQuiet else { return .wait(until: context.nextIndex.previous) }
        var waiting: [KeyLogBegun.Waiting] = []
        try decider.rows.outbox { target, sequence, message in
            waiting.append(
                KeyLogBegun.Waiting(target: target.raw, sequence: sequence, message: message)
            )
            return true
        }
        let fact = KeyLogBegun(
            epoch: epoch,
            destroyedUnder: state.destroyedUnder,
            nextKeyID: max(1, try decider.rows.counter(decider.rows.keys.keyAllocation)),
            numbers: try decider.rows.outboxNumbers().map {
                KeyLogBegun.LastNumber(target: $0.target.raw, last: $0.last)
            },
            waiting: waiting,
            group: try decider.rows.group?.group ?? []
        )
        return .append([.keyLogBegun(fact)], .done)
    }

    /// A key under the epoch in use; one that is already is left as it is.
    private func rewrap(
        _ wrapped: [UInt8],
        with wrapper: WrapKey,
        in decider: inout Decider
    ) -> [UInt8]? {
        guard let secret = decider.keys.unwrap(wrapped),
            let header = try? WrappedHeader(of: wrapped[...])
        else { return nil }
        guard header.wrapEpoch != wrapper.epoch else { return wrapped }
        return KeyWrap.wrap(
            secret,
            as: WrappedHeader(
                kind: header.kind,
                id: header.id,
                keyEpoch: header.keyEpoch,
                wrapEpoch: wrapper.epoch
            ),
            with: wrapper.key,
            nonce: decider.random.bytes(12)
        )
    }
}

extension KeysRestated {
    fileprivate mutating func noteDestroyed(_ id: UInt64) {
        if let last = destroyed.last, last.upperBound == id {
            destroyed[destroyed.count - 1] = last.lowerBound..<id + 1
        } else {
            destroyed.append(id..<id + 1)
        }
    }
}
