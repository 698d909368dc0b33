package import Primitives

/// How long a record's body lives (architecture 2.1).
package enum Retention: UInt8, Sendable {
    /// Events and whatever decides who may see them: as long as the room's policy says.
    case kept = 0
    /// Only the latest counts: pruned once folding without it gives the same.
    case passing = 1
}

/// What each kind of fact provides: its number, its layout, its retention class, and what it does
/// to rows. `Fact` lists all kinds.
package protocol FactPayload: Versioned {
    static var kind: UInt8 { get }
    static var retention: Retention { get }

    /// Changes the partition's rows. Cannot refuse, causes nothing outside, opens and seals
    /// nothing; sees rows and what was folded before, never a clock.
    func fold(into rows: inout RowFolder, at place: FactPlace) throws
}

extension FactPayload {
    /// With its kind and version before it, as it stands in an entry.
    func encodeWhole(into writer: inout ByteWriter) {
        writer.u8(Self.kind)
        writer.u8(Self.version)
        encode(into: &writer)
    }
}

/// Where in its partition a fact stands.
package struct FactPlace: Sendable {
    /// The entry's.
    package var index: LogIndex
    /// How many events the entry holds before it.
    package var ordinal: Int

    /// What an event gets here.
    package var position: StreamPosition { StreamPosition(index, ordinal) }
}
