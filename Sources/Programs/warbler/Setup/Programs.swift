import AdminProtocol
import Glibc
import Platform

/// The installed copies of the programs and the guides.
///
/// A server never runs from a checkout. The service user may have no access to it, and a later
/// build must not upgrade the server by accident.
enum Programs {
    /// The systemd unit of an installation from source.
    static let copiedUnit = "/usr/local/lib/systemd/system/warbler.service"
    /// The programs. The last one is optional, because only an import needs it.
    private static let names = ["warblerd", "warbler", "warbler-convert"]
    private static let previousSuffix = ".previous"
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

    /// Returns when `warblerd` was installed, in seconds and nanoseconds since the epoch.
    static func installationTime(for installation: Installation) -> (Int, Int) {
        let target = directory(for: installation)
        guard let file = fileStatus(target + "/warblerd") else { return (0, 0) }
        // dpkg sets the modification time to the time of the build.
        let time = target == "/usr/bin" ? file.st_ctim : file.st_mtim
        return (time.tv_sec, time.tv_nsec)
    }

    /// Returns the paths of the files that `install` writes.
    private static func copies(for installation: Installation) -> [String] {
        let target = directory(for: installation)
        guard target != "/usr/bin" else { return [] }
        return names.map { "\(target)/\($0)" } + [Guide.directory(forProgramsIn: target)]
            + (installation.canUseSystemd ? [copiedUnit] : [])
    }

    /// Copies the programs, the guides and, under systemd, the unit if they have changed.
    ///
    /// If `warblerd` changes, the installed files are kept as `NAME.previous`.
    ///
    /// - Parameter replacingPrevious: Whether they replace the files that an earlier run kept.
    static func install(for installation: Installation, replacingPrevious: Bool) throws {
        let target = directory(for: installation)
        guard resolvedPath(target) != origin else { return }
        try createDirectories(target)
        if replacingPrevious || !exists(target + "/warblerd" + previousSuffix),
            (try? runTool(["cmp", "--silent", origin + "/warblerd", target + "/warblerd"])) == nil
        {
            for path in copies(for: installation) where exists(path) {
                try removeTree(path + previousSuffix)
                try runTool(["cp", "--archive", "--link", path, path + previousSuffix])
            }
        }
        for name in names where name != names.last || exists("\(origin)/\(name)") {
            try runTool(["install", "--compare", "--mode=755", "\(origin)/\(name)", target])
        }
        try installGuides(in: Guide.directory(forProgramsIn: target))
        let unit = readText(origin + "/../Deploy/Debian/warbler.service")
            .replacing("/usr/bin/warbler", with: target + "/warbler")
        guard installation.canUseSystemd, !unit.isEmpty,
            unit != readText(copiedUnit)
        else { return }
        try createDirectories(parent(of: copiedUnit))
        try writeFile(unit, to: copiedUnit, mode: 0o644)
        try runTool(["systemctl", "daemon-reload"])
    }

    private static func installGuides(in target: String) throws {
        let diff = ["diff", "--recursive", "--brief", "--exclude=" + Guide.formatsFolder]
        guard let source = resolvedPath(Guide.directory),
            (try? runTool(diff + [source, target])) == nil
        else { return }
        try removeTree(target)
        try createDirectories(parent(of: target))
        try runTool(["cp", "--recursive", source, target])
        try removeTree("\(target)/\(Guide.formatsFolder)")
        try runTool(["chmod", "--recursive", "u=rwX,go=rX", target])
    }

    /// Puts back the files that `install` kept. Returns false if there are none.
    static func restorePrevious(for installation: Installation) throws -> Bool {
        let kept = copies(for: installation).filter { exists($0 + previousSuffix) }
        for path in kept {
            // `rename` does not replace a directory that has content.
            if exists(path + "/.") { try removeTree(path) }
            guard rename(path + previousSuffix, path) == 0 else {
                throw SetupError(cannot: "restore \(path) from \(path + previousSuffix)")
            }
            // `rename` keeps both names of a file that the upgrade did not change.
            unlink(path + previousSuffix)
        }
        if kept.contains(copiedUnit) { try runTool(["systemctl", "daemon-reload"]) }
        return !kept.isEmpty
    }

    /// Removes what `install` copied. The files of a package remain.
    static func remove(for installation: Installation) throws {
        let paths = copies(for: installation)
        for path in paths + paths.map({ $0 + previousSuffix }) { try removeTree(path) }
        if paths.contains(copiedUnit) { try runTool(["systemctl", "daemon-reload"]) }
    }
}
