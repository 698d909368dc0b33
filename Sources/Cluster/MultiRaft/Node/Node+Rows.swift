import KeyValue
import Keyspace
import Primitives
import Projections

/// Which generation of the rows a node goes on with (`RowGenerations`).
extension Node {
    /// Finds the rows of this node's layout. Where a partition has none, it begins a generation for
    /// them: its log is then folded from its first record.
    ///
    /// - Parameter isBeginning: The replicas begin with nothing. What their predecessors folded stays
    ///   beside the new rows until those are complete.
    func placeRows(
        _ partitions: [PartitionID],
        isBeginning: Bool = false,
        _ progress: (String) -> Void
    ) throws -> RowSpaces {
        var spaces = RowSpaces()
        var batch = WriteBatch()
        var foldedAnew = 0
        var isSucceeding = false
        for partition in partitions {
            var generations = try RowGenerations(of: partition, in: stateStore)
            if let generation = generations.generation(of: settings.layout) {
                let space = RowSpace(partition, generation)
                let isLeft = try isBeginning && space.isUsed(in: stateStore)
                if !isLeft {
                    spaces.use(space)
                    continue
                }
                isSucceeding = true
            } else if !generations.layouts.isEmpty {
                foldedAnew += 1
            }
            let space = RowSpace(partition, generations.begin(settings.layout))
            // A generation of this number may have been given up in the middle. A range that is
            // deleted costs every read after it, so only where there is something.
            let leftovers = try stateStore.rows(
                from: space.prefix,
                to: space.end,
                in: .state,
                limit: 1
            )
            if !leftovers.isEmpty {
                batch.deleteRange(from: space.prefix, to: space.end, in: .state)
            }
            batch.put(RowGenerations.key(of: partition), generations.encoded, in: .state)
            spaces.use(space)
        }
        if !batch.isEmpty { try stateStore.write(batch, sync: false) }
        // Or rows that are older than the new log would be taken for its own after a crash.
        if isSucceeding { try stateStore.flush(wait: true) }
        if foldedAnew > 0 {
            progress(
                "replaying \(foldedAnew) partitions because the state store format has changed"
            )
        }
        return spaces
    }

    /// Deletes the generations that the ones in use have replaced, once those are on disk. Blocks
    /// while the files are rewritten; does nothing where there are none. What it did not get
    /// through is left to the next start.
    ///
    /// - Returns: how many partitions had one.
    @discardableResult
    package func dropOldRows() throws -> Int {
        let spaces = shared.spaces
        var ranges = WriteBatch()
        var rows = WriteBatch()
        var replaced: [RowSpace] = []
        // Whose log is damaged cannot fold its rows anew yet: the old ones are all there is.
        for partition in map.groups where isServed(partition) {
            var generations = try RowGenerations(of: partition, in: stateStore)
            let others = generations.keepOnly(spaces[partition].generation)
            guard !others.isEmpty else { continue }
            for other in others {
                let space = RowSpace(partition, other)
                ranges.deleteRange(from: space.prefix, to: space.end, in: .state)
                replaced.append(space)
            }
            rows.put(RowGenerations.key(of: partition), generations.encoded, in: .state)
        }
        guard !replaced.isEmpty else { return 0 }
        // What replaces them is on disk first.
        try flush()
        try stateStore.write(ranges, sync: false)
        try stateStore.flush(wait: true)
        for space in replaced {
            // Nothing would rewrite files of which nothing is left: nobody writes there any more.
            try stateStore.compactRange(
                from: space.prefix,
                to: space.end,
                in: .state,
                bottommost: false
            )
        }
        try stateStore.write(rows, sync: false)
        return Set(replaced.map(\.partition)).count
    }
}
