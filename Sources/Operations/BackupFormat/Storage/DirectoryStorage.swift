import Glibc
package import Platform

/// Backup storage in a local or mounted directory. Files are written atomically.
///
/// A file server controls the links in a mounted directory, but they resolve on this machine. No
/// symbolic link is therefore followed, neither in the directory nor in its path.
package struct DirectoryStorage: BackupStorage {
    package let isRemote = false
    package let path: String
    private let fence: (any WriteFence)?
    private let timeLimit: FileTimeLimit

    /// Creates the storage.
    ///
    /// - Parameter isPatient: Whether to wait for minutes if the file system does not respond.
    /// - Parameter fence: The fence that `put` and `remove` confirm.
    package init(_ path: String, isPatient: Bool = false, fence: (any WriteFence)? = nil) {
        self.fence = fence
        self.path = path
        let limit = isPatient ? StorageTimes.patienceMilliseconds : StorageTimes.stallMilliseconds
        timeLimit = FileTimeLimit(path, milliseconds: limit)
    }

    /// Opens a directory and calls `body` with it. Adds the remedy to errors of the whole target.
    private func inDirectory<Result: ~Copyable>(
        _ name: String,
        creating: Bool = false,
        _ body: (OpenDirectory) throws -> Result
    ) throws -> Result {
        let location = name == "." ? path : "\(path)/\(name)"
        do {
            try timeLimit.checkResponding()
            let directory = try timeLimit.run { () throws(SystemFailure) in
                try OpenDirectory.withoutLinks(location, creating: creating)
            }
            return try body(directory)
        } catch let failure as SystemFailure where failure.isTimeout {
            throw StorageError(message: "\(failure)")
        } catch let failure as SystemFailure where failure.code == EROFS {
            throw StorageError(
                message: """
                    \(failure). Under systemd, create the directory for the user "warbler", run \
                    `systemctl edit warbler`, add `ReadWritePaths=\(path)` in a `[Service]` \
                    section and restart the service. In a container, mount a writable volume at \
                    this path.
                    """
            )
        }
    }

    package func prepare(_ directories: [String]) throws {
        for name in ["."] + directories { try inDirectory(name, creating: true) { _ in } }
    }

    package func remove(_ name: String) throws {
        try fence?.confirm()
        do {
            try inDirectory(Files.parent(of: name)) { directory in
                try timeLimit.run { () throws(SystemFailure) in
                    try directory.remove(Files.name(of: name))
                }
            }
        } catch let failure as SystemFailure where failure.code == ENOENT {}
    }

    package func removeLeftovers(in directories: [String]) throws {
        for directory in directories {
            for (name, _) in try uncheckedFiles(in: directory) where name.hasSuffix(".part") {
                try remove("\(directory)/\(name)")
            }
        }
    }

    package func uncheckedFiles(in directory: String) throws -> [(name: String, bytes: Int)] {
        do {
            let files = try inDirectory(directory) { opened in
                try timeLimit.run(extraMilliseconds: StorageTimes.listingMilliseconds) {
                    () throws(SystemFailure) in
                    try opened.regularFiles(limit: ListingLimits.entriesMax)
                }
            }
            if let files { return files }
            throw ArchiveError.unreachable("\(directory): \(ListingLimits.exceeded)")
        } catch let failure as SystemFailure where failure.code == ENOENT { return [] }
    }

    package func put<Result>(
        _ name: String,
        _ body: (consuming FileDraft) throws -> Result
    ) throws -> Result {
        try fence?.confirmWrite(of: name)
        return try inDirectory(Files.parent(of: name)) {
            try body(FileDraft(Files.name(of: name), in: $0, timeLimit: timeLimit))
        }
    }

    package func open(_ name: String, bytesMax: Int) throws -> FileStream {
        do {
            let file = try inDirectory(Files.parent(of: name)) {
                try FileStream(Files.name(of: name), in: $0, timeLimit: timeLimit)
            }
            guard file.count <= bytesMax else { throw sizeError(bytesMax) }
            return file
        } catch let failure as SystemFailure where failure.code == ENOENT { throw MissingFile() }
    }
}
