import Configuration
import Glibc
import Platform

/// A file without contents that holds disk space for an emergency.
///
/// Another program can fill the disk faster than the node reacts. The node then deletes this file,
/// so that it can start, flush its write buffers and compact its databases.
struct Ballast: Sendable {
    private let path: String
    let bytes: Int

    init(_ configuration: Configuration) {
        let storage = configuration.storage
        path = configuration.data.directory + "/ballast"
        bytes = min(
            storage.reserveCriticalBytes / 2,
            storage.logWriteBufferBytes + storage.stateWriteBufferBytes
        )
    }

    /// The free space that belongs to the file while the file does not exist.
    var releasedBytes: UInt64 { UInt64(max(0, bytes - fileSize(path))) }

    /// Allocates the file's blocks. After a failure, the next call tries again.
    func create() {
        // The administrator has lowered the reserve.
        if fileSize(path) > bytes { release() }
        guard releasedBytes > 0, let file = try? OpenFile(path, O_WRONLY | O_CREAT | O_NOFOLLOW)
        else { return }
        if posix_fallocate(file.descriptor, 0, off_t(bytes)) != 0 { release() }
    }

    func release() { unlink(path) }
}
