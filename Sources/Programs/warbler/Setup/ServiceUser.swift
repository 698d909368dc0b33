import Glibc

/// The operating system user that runs a server that root has installed.
struct ServiceUser {
    static let name = "warbler"

    let id: uid_t
    let group: gid_t

    static var current: ServiceUser? {
        getpwnam(name).map { ServiceUser(id: $0.pointee.pw_uid, group: $0.pointee.pw_gid) }
    }

    static func createIfMissing() throws {
        guard current == nil else { return }
        try runTool([
            "/usr/sbin/useradd", "--system", "--user-group", "--home-dir", "/var/lib/warbler",
            "--shell", "/usr/sbin/nologin", name,
        ])
    }

    /// Throws an error with the remedy if the user cannot read a file.
    func checkCanRead(_ path: String) throws {
        let asUser = ["setpriv", "--reuid=\(id)", "--regid=\(group)", "--init-groups"]
        guard (try? runTool(asUser + ["test", "-r", path])) == nil else { return }
        throw SetupError(
            """
            The server runs as the user `\(Self.name)`, which cannot read \(path). Make sure that \
            the user can enter every directory in this path, and run:

                chgrp \(Self.name) \(path) && chmod 640 \(path)
            """
        )
    }
}
