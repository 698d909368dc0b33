import AdminProtocol
import Configuration

extension DoctorCheck {
    /// The share of the data disk that should stay free.
    private static let freePercentMin: UInt64 = 10

    /// The checks of the operating system and the data directory.
    static let host: [DoctorCheck] = [
        DoctorCheck(
            "host-user",
            .warning,
            "The node does not run as root",
            fix: """
                Stop the node, give the data directory and the key files to an unprivileged user, \
                and start the node as that user. The Debian package uses the user warbler.
                """
        ) { snapshot in
            try snapshot.process.get().isRoot
                ? "The node runs as root, so an attacker who controls it controls the machine."
                : nil
        },
        DoctorCheck(
            "host-open-files",
            .warning,
            "The open file limit allows the configured connections",
            fix: """
                Raise the hard limit, for example with `LimitNOFILE=524288` in the systemd unit, \
                or lower `limits.connections`.
                """
        ) { snapshot in
            let limit = try snapshot.process.get().openFilesMax
            let configured = try snapshot.configuration.get().limits.connections
            let wanted = configured ?? Configuration.Limits.defaultConnectionsMin
            // The node keeps a quarter of its descriptors for files and peers.
            let allowed = limit / 4 * 3
            guard allowed < UInt64(wanted) else { return nil }
            return """
                The node can accept only \(allowed) connections, but `limits.connections` is \
                \(configured == nil ? "at least " : "")\(wanted). \
                The operating system limits the node to \(limit) open files.
                """
        },
        DoctorCheck(
            "host-swap",
            .warning,
            "Memory is not swapped to an unencrypted disk",
            fix: """
                Encrypt the swap area, disable it with `swapoff`, or add `MemorySwapMax=0` with \
                `systemctl edit warbler`.
                """
        ) { snapshot in
            try snapshot.plainSwapAreas.get()
                .listed(as: "Decrypted messages can be written to these swap areas")
        },
        DoctorCheck(
            "host-disk-space",
            .warning,
            "At least \(freePercentMin)% of the data disk is free",
            fix: "Enlarge the disk, or keep less data with `warbler retention set`."
        ) { snapshot in
            let disk = try snapshot.dataDirectory.get()
            guard disk.freeBytes < disk.totalBytes / 100 * freePercentMin else { return nil }
            return "The file system of \(disk.path) has \(disk.freeBytes >> 20) MiB free of "
                + "\(disk.totalBytes >> 20) MiB."
        },
        DoctorCheck(
            "host-file-system",
            .critical,
            "The data is on a durable local file system",
            fix: """
                Stop the node, move the data to a local ext4 or XFS file system with write \
                barriers, and set `data.directory`. In a container, use a volume.
                """
        ) { snapshot in
            let mount = try snapshot.dataMount()
            return risk(of: mount).map { "The data directory is on \(mount.type), which \($0)." }
        },
        DoctorCheck(
            "host-data-permissions",
            .warning,
            "Other users cannot access the data directory",
            fix: "Run `chmod o-rwx` on the directory in `data.directory`."
        ) { snapshot in
            let directory = try snapshot.dataDirectory.get()
            guard directory.permissions & 0o007 != 0 else { return nil }
            return "\(directory.path) has mode \(String(directory.permissions, radix: 8))."
        },
    ]

    private static func risk(of mount: MountTable.Mount) -> String? {
        if mount.options.contains("nobarrier") {
            return "is mounted with nobarrier and can lose acknowledged writes in a power failure"
        }
        return switch mount.type.prefix(while: { $0 != "." }) {
        case "tmpfs", "ramfs": "loses all data when the machine restarts"
        case "overlay": "is deleted together with its container"
        case "nfs", "nfs4", "cifs", "smb3", "9p", "fuse":
            "may not provide reliable file locks and durable writes"
        default: nil
        }
    }
}

extension DoctorSnapshot {
    /// Returns the file system of the data directory.
    func dataMount() throws -> MountTable.Mount {
        let path = try dataDirectory.get().path
        guard let mount = try mounts.get().mount(of: path) else {
            throw NotRun.skipped("The mount table does not list the file system of \(path).")
        }
        return mount
    }
}
