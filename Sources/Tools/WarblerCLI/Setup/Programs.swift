import Glibc
import KeyFiles
import Platform

/// The installed copies of `warbler` and `warblerd`.
///
/// A server never runs from a checkout. The service user may have no access to it, and a later
/// build must not upgrade the server by accident.
enum Programs {
    /// The systemd unit of an installation from source.
    static let copiedUnit = "/usr/local/lib/systemd/system/warbler.service"
    private static let names = ["warblerd", "warbler"]
    private static let origin = parent(of: OfflineNode.daemonPath)

    /// Whether the running program was installed by root.
    static var areSystemWide: Bool { origin == "/usr/bin" || origin == "/usr/local/bin" }

    /// Returns the directory from which the server runs.
    static func directory(for installation: Installation) -> String {
        areSystemWide
            ? origin : installation.isRoot ? "/usr/local/bin" : homeDirectory + "/.local/bin"
    }

    static func problem(for installation: Installation) -> String? {
        if !exists(OfflineNode.daemonPath) {
            return "\(OfflineNode.daemonPath) does not exist. Install the package `warbler`."
        }
        guard installation.isRoot, origin != "/usr/bin", exists("/usr/bin/warblerd") else {
            return nil
        }
        return "The package `warbler` is installed. Remove it, or run `/usr/bin/warbler setup`."
    }

    /// Copies the programs, and under systemd the unit, if they differ from the installed ones.
    static func install(for installation: Installation) throws {
        let target = directory(for: installation)
        guard resolvedPath(target) != origin else { return }
        try createDirectories(target)
        for name in names {
            try runTool(["install", "--compare", "--mode=755", "\(origin)/\(name)", target])
        }
        let unit = readText(origin + "/../Deploy/Debian/warbler.service")
            .replacing("/usr/bin/warbler", with: target + "/warbler")
        guard installation.canUseSystemd, !unit.isEmpty,
            unit != readText(copiedUnit)
        else { return }
        try createDirectories(parent(of: copiedUnit))
        try writeFile(unit, to: copiedUnit, mode: 0o644)
        try runTool(["systemctl", "daemon-reload"])
    }

    /// Removes what `install` copied. The files of a package remain.
    static func remove(for installation: Installation) throws {
        let target = directory(for: installation)
        guard target != "/usr/bin" else { return }
        for name in names { try removeTree("\(target)/\(name)") }
        guard installation.usesSystemd else { return }
        try removeTree(copiedUnit)
        try runTool(["systemctl", "daemon-reload"])
    }
}
