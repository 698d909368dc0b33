import CRocksDB
package import KeyValue

/// A key ring with the data keys of one node, by epoch.
///
/// Databases and encrypted files that use it can read any epoch in the key ring. They write with
/// the current epoch, which may change while they are open. The keys are stored outside the Swift
/// heap, in locked memory that is excluded from core dumps.
package final class DataKeyring: @unchecked Sendable {
    // The unchecked `Sendable` conformance is safe because the C key ring does its own locking.
    let pointer: OpaquePointer
    /// The maximum number of epochs.
    package static var epochsMax: Int { Int(WDB_EPOCHS_MAX) }

    /// Creates a key ring.
    ///
    /// - Parameter storeID: 16 bytes that identify the store. A file copied from another store
    ///   cannot be opened.
    /// - Parameter keys: A 32-byte key for each epoch.
    /// - Parameter current: The epoch with which new files are written.
    /// - Parameter authenticates: Whether the files have the authenticated format. A file in the other format is refused.
    package init(
        storeID: [UInt8],
        keys: [UInt32: [UInt8]],
        current: UInt32,
        authenticates: Bool
    ) throws(StoreError) {
        guard storeID.count == Int(WDB_STORE_ID_BYTES) else {
            throw StoreError(.invalid, "a store ID must have 16 bytes, but has \(storeID.count)")
        }
        guard let made = wdb_keyring_new(storeID, authenticates) else {
            throw StoreError(.ioError, "cannot allocate memory for the key ring")
        }
        pointer = made
        for (epoch, key) in keys { try add(epoch: epoch, key: key) }
        try setCurrent(current)
    }

    deinit { wdb_keyring_free(pointer) }

    package var current: UInt32 { wdb_keyring_current(pointer) }

    /// Adds a key. Adding the same key twice is allowed, but a different key for an existing epoch
    /// is an error.
    package func add(epoch: UInt32, key: [UInt8]) throws(StoreError) {
        guard key.count == Int(WDB_KEY_BYTES) else {
            throw StoreError(.invalid, "a data key must have 32 bytes, but has \(key.count)")
        }
        try check(wdb_keyring_add(pointer, epoch, key))
    }

    /// Sets the epoch with which new files are written.
    package func setCurrent(_ epoch: UInt32) throws(StoreError) {
        try check(wdb_keyring_set_current(pointer, epoch))
    }

    /// Converts the files of a closed database to the authenticated format, one at a time. Call
    /// this again after an interruption.
    package func authenticateFiles(in directory: String) throws(StoreError) {
        try check(wdb_authenticate_files(pointer, directory))
    }

    /// Removes a key permanently, so that files encrypted with it can no longer be opened. The
    /// current key cannot be removed.
    package func remove(epoch: UInt32) throws(StoreError) {
        try check(wdb_keyring_remove(pointer, epoch))
    }
}
