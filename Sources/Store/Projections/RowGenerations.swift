package import KeyValue
package import Keyspace
package import Primitives

/// The layout of all rows taken together, as one number.
package struct RowLayout: Hashable, Sendable, CustomStringConvertible {
    package let raw: UInt32
    package init(_ raw: UInt32) { self.raw = raw }
    /// What this code folds. Raise it when a fold makes other rows of the same facts, or makes them
    /// under other keys: each start then folds its log anew. `Specs/Reference/Formats/Keyspace.md` lists what
    /// each number stands for.
    package static let current = RowLayout(7)
    package var description: String { String(raw) }
}

/// Which generations of a partition's rows there are, and the layout of each: one small row beside
/// them all, read once at a start.
///
/// A start goes on with the generation whose layout is its own and begins one where there is none.
/// The others stay until that one is complete and on disk, so that neither a crash nor a return to
/// the release before costs more than what was folded since.
package struct RowGenerations: Row {
    package private(set) var layouts: [Layout] = []

    package struct Layout: Hashable, Sendable {
        package var generation: Generation
        package var layout: RowLayout
    }

    package init() {}

    package init(of partition: PartitionID, in store: some KeyValueReader) throws {
        self.init()
        guard let bytes = try store.get(Self.key(of: partition), in: .state) else { return }
        self = try RowGenerations(bytes)
    }

    package static func key(of partition: PartitionID) -> [UInt8] {
        KeyBuilder(.generations, in: RowSpace(partition, .none)).bytes
    }

    /// The generation that code with this layout reads and folds on: the youngest of it. There are two
    /// while a replica is made anew.
    package func generation(of layout: RowLayout) -> Generation? {
        layouts.last { $0.layout == layout }?.generation
    }

    /// A generation of this layout, empty so far, under a number that is not in use.
    package mutating func begin(_ layout: RowLayout) -> Generation {
        precondition(layouts.count < Int(UInt8.max), "a start that is complete leaves one")
        var generation = layouts.last?.generation.next ?? .first
        while layouts.contains(where: { $0.generation == generation }) {
            generation = generation.next
        }
        layouts.append(Layout(generation: generation, layout: layout))
        return generation
    }

    /// Leaves one generation. Returns the others.
    package mutating func keepOnly(_ generation: Generation) -> [Generation] {
        let others = layouts.map(\.generation).filter { $0 != generation }
        layouts.removeAll { $0.generation != generation }
        return others
    }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(layouts.count)
        for each in layouts {
            writer.u8(each.generation.raw)
            writer.u32(each.layout.raw)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        for _ in 0..<(try reader.count(limit: Int(UInt8.max))) {
            layouts.append(
                Layout(
                    generation: Generation(try reader.u8()),
                    layout: RowLayout(try reader.u32())
                )
            )
        }
    }
}

/// Where the rows of a node's partitions are, as a start found or made them. Handed to whoever
/// reads, so that no read has to ask.
package struct RowSpaces: Sendable {
    private var generations: [PartitionID: Generation] = [:]

    package init() {}

    package subscript(_ partition: PartitionID) -> RowSpace {
        RowSpace(partition, generations[partition] ?? .first)
    }

    package mutating func use(_ space: RowSpace) {
        generations[space.partition] = space.generation
    }
}
