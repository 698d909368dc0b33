/// A named key space within one database. A batch that spans several families is atomic.
///
/// The number appears in every stored batch, so it is fixed for each database and is never reused,
/// even after the family is removed. Number 0 is always `default`.
package struct ColumnFamily: Hashable, Sendable, CustomStringConvertible {
    package let id: UInt32
    package let name: String

    package init(id: UInt32, name: String) {
        precondition(
            (id == 0) == (name == "default"),
            "the default column family's ID and name do not match"
        )
        self.id = id
        self.name = name
    }

    package static let `default` = ColumnFamily(id: 0, name: "default")
    package var description: String { name }
}
