/// All column families of a `MemoryKeyValueStore` at one point in time. Copies are cheap.
struct MemoryState: Sendable {
    /// There are only a few families, so a linear search is faster than hashing.
    private var families: [MemoryFamily]

    init(families: some Sequence<UInt32>) {
        self.families = families.sorted().map { MemoryFamily(id: $0) }
    }

    var byteSize: Int { families.reduce(0) { $0 + $1.rows.byteSize } }

    subscript(family: ColumnFamily) -> MemoryFamily {
        get throws(StoreError) { families[try index(of: family)] }
    }

    mutating func change<Result>(
        _ family: ColumnFamily,
        _ body: (inout MemoryFamily) -> Result
    ) throws(StoreError) -> Result {
        body(&families[try index(of: family)])
    }

    func verifyChecksums() throws(StoreError) {
        for family in families { try family.verifyChecksums() }
    }

    private func index(of family: ColumnFamily) throws(StoreError) -> Int {
        guard let index = index(of: family.id) else {
            throw StoreError(.invalid, "no family \(family.id) (\(family.name))")
        }
        return index
    }

    private func index(of family: UInt32) -> Int? { families.firstIndex { $0.id == family } }

    // MARK: batches

    /// Checks that all families in a batch exist. This runs before the first row is written, so
    /// that batches are atomic.
    func checkFamilies(of batch: WriteBatch) throws(StoreError) {
        try batch.forEach { operation throws(StoreError) in
            let family = operation.family
            guard index(of: family) != nil else {
                throw StoreError(.invalid, "no family \(family)")
            }
        }
    }

    /// Applies a batch.
    ///
    /// - Precondition: `checkFamilies` has succeeded for the batch.
    mutating func apply(_ batch: WriteBatch) {
        batch.forEach { operation in
            guard let index = index(of: operation.family) else {
                preconditionFailure("the write batch names an unknown column family")
            }
            switch operation {
            case .put(let key, let value, _): families[index].put(key, value)
            case .delete(let key, _): families[index].remove(key)
            case .deleteRange(let lower, let upper, _):
                families[index].removeRange(from: lower, to: upper)
            }
        }
    }
}

extension WriteBatch.Operation {
    fileprivate var family: UInt32 {
        switch self {
        case .put(_, _, let family), .delete(_, let family), .deleteRange(_, _, let family): family
        }
    }
}
