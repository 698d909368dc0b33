/// A factory for the keys of one partition's rows. Each feature adds its keys next to its row
/// types, so that writers and readers cannot disagree.
package struct StateKeys: Sendable {
    package let space: RowSpace
    package init(_ space: RowSpace) { self.space = space }

    /// Returns a builder with the prefix of a table.
    package func key(_ table: Table) -> KeyBuilder { KeyBuilder(table, in: space) }

    package var applied: RowKey<AppliedRow> { RowKey(key(.applied)) }
    package var group: RowKey<GroupRow> { RowKey(key(.group)) }
}
