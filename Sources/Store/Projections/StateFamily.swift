package import KeyValue

/// The column family of the state store.
extension ColumnFamily {
    /// The family that holds all tables of the `state` database. Tables are distinguished by a byte
    /// in the key, so that one flush covers them all.
    package static let state = ColumnFamily.default
}
