package import MultiRaft
package import RocksKeyValue

/// A node that stores its log and its state in RocksDB.
package typealias RocksNode = Node<RocksKeyValueStore>
