import Encryption
package import Primitives

extension CreateKeys {
    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { [] }
    package var isAllowedOnLowDisk: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let first = try decider.firstFreeKeyID()
        // The first keys are the server keys, so other partitions must wait until they exist.
        guard first > 1 || partition == decider.partition else { return .parked }
        guard let wrapped = wrapNewKeys(first: first, in: &decider) else { return .parked }
        decider.nextKeyID = first + UInt64(count)
        var facts: [Fact] = [
            .keysCreated(KeysCreated(first: first, partition: partition.raw, wrapped: wrapped))
        ]
        if partition != decider.partition {
            let grant = KeyBlockGranted(first: first, count: UInt64(count))
            facts.append(grant.queued(for: partition))
        }
        return .append(facts, .text(String(first)))
    }

    private func wrapNewKeys(
        first: UInt64,
        in decider: inout Decider
    ) -> [[UInt8]]? {
        guard let wrapper = decider.keys.wrapper else { return nil }
        return (0..<UInt64(count)).map { offset in
            KeyWrap.wrap(
                SecretKey(drawnBy: { decider.random.bytes($0) }),
                as: WrappedHeader(
                    kind: .room,
                    id: KeyID(first + offset),
                    keyEpoch: 1,
                    wrapEpoch: wrapper.epoch
                ),
                with: wrapper.key,
                nonce: decider.random.bytes(12)
            )
        }
    }
}
