package import Primitives

/// A command that retires the wrap keys that removed nodes or an attacker may hold. The cluster
/// then re-wraps all keys and deletes the retired wrap keys, as it does after an erasure.
package struct RetireWrapKeys: CommandPayload {
    package var fact: WrapKeysRetired
    package init(_ fact: WrapKeysRetired) { self.fact = fact }

    package static var kind: UInt8 { 192 }

    package func encode(into writer: inout ByteWriter) { fact.encode(into: &writer) }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        fact = try WrapKeysRetired(from: &reader)
    }

    package static var storesResult: Bool { false }
    package var scopes: [ByteString] { ["keys restated"] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        let retired = try decider.rows.keyErasure().retired
        guard retired.removedNodes < fact.removedNodes || retired.epoch < fact.epoch else {
            return .repeated(.done, after: .zero)
        }
        return .append([.wrapKeysRetired(fact)], .done)
    }
}
