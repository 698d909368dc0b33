import Encryption
import MatrixModel
package import Primitives
import Projections

extension RewrapKeys {
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { ["keys restated"] }
    package var isAllowedOnLowDisk: Bool { true }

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
        var fact = KeysRewrapped(
            epoch: epoch,
            through: rows.last?.id ?? state.through,
            isLast: rows.count < limit,
            keys: [],
            destroyed: []
        )
        for (id, wrapped) in rows {
            if wrapped.isEmpty {
                fact.addDestroyed(id)
            } else if let rewrapped = rewrap(wrapped, with: wrapper, in: &decider) {
                fact.keys.append(KeysRewrapped.Key(id: id, wrapped: rewrapped))
            } else {
                // The stored key may still be repaired, which would be impossible once its old
                // epoch is deleted.
                return .rejected(
                    MatrixError(
                        .unknown,
                        "Cannot decrypt key \(id), so the keys were not re-wrapped",
                        status: 503
                    )
                )
            }
        }
        return .append([.keysRewrapped(fact)], .done)
    }

    private func begin(
        _ state: KeyErasureRow,
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        // In-flight entries would precede `KeyLogBegun` and be deleted with the old log.
        guard context.isFullyApplied else { return .wait(until: context.nextIndex.previous) }
        var waiting: [KeyLogBegun.QueuedOutboxMessage] = []
        try decider.rows.outbox { target, sequence, message in
            waiting.append(
                KeyLogBegun.QueuedOutboxMessage(
                    target: target.raw,
                    sequence: sequence,
                    message: message
                )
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
            queued: waiting,
            group: try decider.rows.group?.group ?? [],
            retired: state.retired
        )
        return .append([.keyLogBegun(fact)], .done)
    }

    /// Returns the key wrapped under the current epoch, or nil if it cannot be unwrapped. A key
    /// that already uses that epoch is returned unchanged.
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

extension KeysRewrapped {
    fileprivate mutating func addDestroyed(_ id: UInt64) {
        if let last = destroyed.last, last.upperBound == id {
            destroyed[destroyed.count - 1] = last.lowerBound..<id + 1
        } else {
            destroyed.append(id..<id + 1)
        }
    }
}
