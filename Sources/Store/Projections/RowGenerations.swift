package import KeyValue
package import Primitives

extension RowGenerations {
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
