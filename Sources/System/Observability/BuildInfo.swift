import CBuildInfo
import Glibc
package import Primitives

/// The release and the source revision of the running program.
package enum BuildInfo {
    #if TEST_FEATURE_LEVEL
    /// The value of `WARBLER_TEST_RELEASE`. With `previous` or `next`, a test build acts as that
    /// release. With `broken`, it acts as a next release that fails client requests.
    package static let testRelease = getenv("WARBLER_TEST_RELEASE").map { String(cString: $0) }

    package static let release: Release =
        switch testRelease {
        case "previous": .previous
        case "next", "broken": .next
        default: .current
        }
    #else
    package static let release = Release.current
    #endif

    package static var version: String { release.version }

    /// The abbreviated Git commit, followed by `-dirty` if the sources had uncommitted changes.
    /// It is `unknown` unless `Deploy/build` built the program in a Git checkout.
    package static let commit = String(cString: warbler_build_commit())

    /// Returns the output of `--version`, for example `warbler 0.10.0 (commit 13717cda)`.
    package static func versionLine(of program: String) -> String {
        "\(program) \(version) (commit \(commit))"
    }
}
