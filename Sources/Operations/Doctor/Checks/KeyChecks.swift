import AdminProtocol

extension DoctorCheck {
    /// The checks of the root key and the TLS private key.
    static let keys: [DoctorCheck] = [
        DoctorCheck(
            "key-files",
            .critical,
            "The key files exist and are private",
            fix: """
                Restore a missing file before the node restarts. Give each file mode 600, or mode \
                640 with the owner root and the server's group. Check whether another user could \
                have copied the key.
                """
        ) { snapshot in
            let files = try snapshot.keyFiles.get()
            guard !files.isEmpty else { throw NotRun.notApplicable("No key is stored in a file.") }
            return files.compactMap { file -> String? in
                let name = (file.isRootKey ? "root key " : "TLS private key ") + file.path
                guard file.device != nil else { return "The \(name) is missing or unreadable." }
                return file.exposure.map { "Other users can access the \(name): \($0)." }
            }.asEvidence
        },
        DoctorCheck(
            "key-location",
            .warning,
            "The root key is stored apart from the data",
            fix: """
                Move the key to another disk and set `keys.path`, or set `keys.provider` to exec. \
                See `warbler guide Security#move-the-root-key`.
                """
        ) { snapshot in
            guard let key = try snapshot.keyFiles.get().first(where: \.isRootKey) else {
                throw NotRun.notApplicable("The root key is not stored in a file.")
            }
            guard let device = key.device else {
                throw NotRun.skipped("The root key is missing or unreadable.")
            }
            guard try snapshot.dataDirectory.get().device == device else { return nil }
            return "\(key.path) is on the same file system as the data, so a stolen disk can be "
                + "decrypted."
        },
    ]
}
