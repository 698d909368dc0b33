package import KeyValue
package import Primitives

/// The row that lists a partition's generations and their layouts. It is stored outside all
/// generations and read once at startup.
///
/// A node continues with the generation that has its own layout, or starts a new one. The other
/// generations are kept until that one is complete and durable. The previous release's generation
/// is kept until the upgrade is finalized, so a rollback replays only the entries applied since.
package struct RowGenerations: Row {
    package private(set) var layouts: [Layout] = []

    /// A generation and the layout of its rows.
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

    /// Returns the newest generation with this layout, which is the one to read and update. Two
    /// exist while a replica is being rebuilt.
    package func generation(of layout: RowLayout) -> Generation? {
        layouts.last { $0.layout == layout }?.generation
    }

    /// Adds an empty generation with this layout under an unused number.
    package mutating func begin(_ layout: RowLayout) -> Generation {
        precondition(layouts.count < Int(UInt8.max), "no row generation number is free")
        var generation = layouts.last?.generation.next ?? .first
        while layouts.contains(where: { $0.generation == generation }) {
            generation = generation.next
        }
        layouts.append(Layout(generation: generation, layout: layout))
        return generation
    }

    /// Makes a generation the newest one with this layout.
    package mutating func complete(_ generation: Generation, as layout: RowLayout) {
        remove(generation)
        layouts.append(Layout(generation: generation, layout: layout))
    }

    /// Marks the generations of all other layouts as incomplete, and returns whether there were any.
    package mutating func invalidateLayouts(otherThan layout: RowLayout) -> Bool {
        let stale = layouts.indices.filter { ![layout, .incomplete].contains(layouts[$0].layout) }
        for position in stale { layouts[position].layout = .incomplete }
        return !stale.isEmpty
    }

    /// Removes a generation from the list, so that its number can be reused.
    package mutating func remove(_ generation: Generation) {
        layouts.removeAll { $0.generation == generation }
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

/// The active row space of each partition, as determined at startup. Readers receive a copy, so
/// that a read needs no lookup in the store.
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
