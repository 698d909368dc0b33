package import Primitives

extension AppendRecord {
    package static var storesResult: Bool { false }

    package var scopes: [ByteString] { [] }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        .append([.recordAppended(RecordAppended(bytes: bytes))], .done)
    }
}
