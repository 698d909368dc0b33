import Glibc

/// The permission check for files that contain a key, a password or another secret.
///
/// A secret file is normally accessible only to its owner. A file that root owns may also grant
/// read access to this process, through one of its groups or through an access control list (ACL).
/// Kubernetes provides Secrets in the first way, and systemd provides credentials in the second.
/// Root accepts read access for any user or group, because root administers servers that run as
/// other users.
package enum SecretFile {
    /// The permissions that a file grants to a user or group other than its owner.
    private struct Grant {
        let isGroup: Bool
        let id: UInt32
        /// The read, write and execute bits, from 0 to 7.
        let permissions: mode_t
    }

    /// Returns a phrase that explains why other users can access the file, or nil if they cannot.
    ///
    /// Symbolic links are followed. The result is also nil for a missing file, which the caller
    /// reports when it reads the file.
    package static func exposure(of path: String) -> String? {
        var status = stat()
        guard stat(path, &status) == 0, status.st_mode & 0o077 != 0 else { return nil }
        let mode = "it has mode \(String(status.st_mode & 0o777, radix: 8))"
        guard status.st_mode & 0o037 == 0 else { return mode }
        guard status.st_uid == 0 else { return "\(mode) and its owner is not root" }
        let user = geteuid()
        guard user != 0 else { return nil }
        guard let grants = grants(of: path, group: status.st_gid) else {
            return "\(mode) and its access control list cannot be read"
        }
        let groups = processGroups()
        for grant in grants where grant.permissions & 0o4 != 0 {
            if grant.isGroup, !groups.contains(grant.id) {
                return "group \(grant.id) can read it, and this process is not in that group"
            }
            if !grant.isGroup, grant.id != user, grant.id != 0 {
                return "its access control list lets user \(grant.id) read it"
            }
        }
        return nil
    }

    /// Returns the error message for a file that other users can access, or nil if they cannot.
    package static func problem(of path: String) -> String? {
        exposure(of: path).map {
            "the secret file \(path) is accessible to other users: \($0). \(remedy(for: path))."
        }
    }

    /// Returns the advice for a file that `exposure(of:)` rejects, without a full stop.
    package static func remedy(for path: String) -> String {
        "Run `chmod 600 \(path)`, or give the file mode 640, the owner root and the server's "
            + "group. For a Kubernetes Secret, set `defaultMode: 0440` and `fsGroup`"
    }

    private static func processGroups() -> [gid_t] {
        var groups = [gid_t](repeating: 0, count: Int(max(0, getgroups(0, nil))))
        let count = getgroups(Int32(groups.count), &groups)
        return groups.prefix(Int(max(0, count))) + [getegid()]
    }

    /// `getxattr` of glibc, which Swift does not import.
    private static let getAttribute = unsafeBitCast(
        dlsym(nil, "getxattr"),
        to: (@convention(c) (
            UnsafePointer<CChar>, UnsafePointer<CChar>, UnsafeMutableRawPointer, Int
        ) -> Int)?.self
    )

    /// Returns the grants of a file whose mode has the group's read bit, or nil after an error.
    ///
    /// If the file has an ACL, that bit is only the upper limit of the ACL's entries.
    private static func grants(of path: String, group: gid_t) -> [Grant]? {
        guard let getAttribute else { return nil }
        // The attribute is a version word, then two little-endian words for each entry: the tag
        // and permissions with 16 bits each, and the ID.
        var words = [UInt32](repeating: 0, count: 1_024)
        let bytes = getAttribute(path, "system.posix_acl_access", &words, words.count * 4)
        guard bytes >= 0 else {
            let hasNoList = errno == ENODATA || errno == EOPNOTSUPP
            return hasNoList ? [Grant(isGroup: true, id: group, permissions: 0o4)] : nil
        }
        let (namedUser, owningGroup, namedGroup): (UInt32, UInt32, UInt32) = (2, 4, 8)
        return stride(from: 1, to: bytes / 4 - 1, by: 2).compactMap { index in
            let head = UInt32(littleEndian: words[index])
            let id = UInt32(littleEndian: words[index + 1])
            return switch head & 0xFFFF {
            case namedUser: Grant(isGroup: false, id: id, permissions: head >> 16)
            case owningGroup: Grant(isGroup: true, id: group, permissions: head >> 16)
            case namedGroup: Grant(isGroup: true, id: id, permissions: head >> 16)
            default: nil
            }
        }
    }
}
