import Platform

/// The limits on the listing of one directory of a target.
///
/// A real backup can have any number of files, and a hostile target can list files without end. The
/// limits therefore follow the available memory.
enum ListingLimits {
    private static let memoryBytes = ProcessResources.memoryBytes

    /// The maximum number of entries in a local directory.
    static var entriesMax: Int { memoryBytes / 1_024 }
    /// The maximum size of a response from rclone. A listed file takes up to 230 bytes.
    static var responseBytesMax: Int { min(memoryBytes / 16, 1 << 30) }
    /// The maximum size of rclone's writable memory. The constant covers pages that it never uses.
    static var rcloneBytesMax: Int { memoryBytes / 2 + (128 << 20) }

    static let remedy = "delete the files that are not part of the backup, or add memory"
    static let exceeded = "the target has too many files to list; " + remedy
}
