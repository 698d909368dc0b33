package import MatrixModel
package import Primitives

/// The interface of one kind of fact: its number, its encoding and its effect on the state store.
/// `Fact` lists all kinds.
package protocol FactPayload: Versioned {
    static var kind: UInt8 { get }

    /// The feature level of the release that added this kind. The default is `lowest`.
    ///
    /// A new kind must declare its level, because the nodes of the previous release would otherwise
    /// receive it during a rolling upgrade.
    static var introduced: FeatureLevel { get }

    /// The lowest feature level at which this value may be proposed. It is `introduced`,
    /// unless the value contains something newer.
    var requiredLevel: FeatureLevel { get }

    /// What a point-in-time restore does with the fact.
    ///
    /// There is no default, because a forgotten rule would give back access that was revoked.
    var restoreRule: RestoreRule { get }

    /// The user whose account must exist for this fact to be written. See `LostAccounts`.
    var impliedAccount: UserID? { get }

    /// The ciphertexts in the fact that `Decider.encrypt` produced. The simulator checks that no
    /// two of them use the same key and nonce.
    var encryptedItems: [[UInt8]] { get }

    /// Applies the fact to the partition's rows.
    ///
    /// An implementation must be deterministic. It must not reject the fact, have external side
    /// effects, encrypt, decrypt or read a clock. It sees only the rows, including the changes of
    /// earlier facts.
    func apply(into rows: inout Projector, at place: FactPosition) throws
}

extension FactPayload {
    package static var introduced: FeatureLevel { .lowest }
    package var requiredLevel: FeatureLevel { Self.introduced }
    package var impliedAccount: UserID? { nil }
    package var encryptedItems: [[UInt8]] { [] }

    /// Encodes the fact preceded by its kind and version, as it is stored in a log entry.
    func encodeWithHeader(into writer: inout ByteWriter) {
        writer.u8(Self.kind)
        writer.u8(Self.version)
        encode(into: &writer)
    }
}

/// The position of a fact in its partition's log.
package struct FactPosition: Sendable {
    /// The index of the entry that contains the fact.
    package var index: LogIndex
    /// The number of events and to-device messages that precede the fact in the entry.
    package var ordinal: Int

    /// The stream position that an event at this position receives.
    package var position: StreamPosition { StreamPosition(index, ordinal) }
}
