import Encryption
package import Primitives

extension RotateServerKeys {
    // The key partition's log is compacted without results. A repetition adds another generation.
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { ["server keys"] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        guard try decider.hasServerKeys(), let wrapper = decider.keys.wrapper,
            try decider.rows.keyErasure().excludes(removedNodes: removedNodes)
        else { return .parked }
        let id = try decider.firstFreeKeyID()
        let header = WrappedHeader(
            kind: isCompromised ? .serverAfterCompromise : .server,
            id: KeyID(id),
            keyEpoch: try (decider.rows.serverKeyGenerations().last?.number ?? 0) + 1,
            wrapEpoch: wrapper.epoch
        )
        let wrapped = KeyWrap.wrap(
            SecretKey(drawnBy: { decider.random.bytes($0) }),
            as: header,
            with: wrapper.key,
            nonce: decider.random.bytes(Cipher.nonceCount)
        )
        decider.nextKeyID = id + 1
        let fact = KeysCreated(first: id, partition: decider.partition.raw, wrapped: [wrapped])
        return .append([.keysCreated(fact)], .done)
    }
}
