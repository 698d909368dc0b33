import CBuildInfo

/// The release and the source revision of the running program.
package enum BuildInfo {
    package static let version = "0.1.0"

    /// The abbreviated Git commit, followed by `-dirty` if the sources had uncommitted changes.
    /// It is `unknown` unless `Deploy/build` built the program in a Git checkout.
    package static let commit = String(cString: warbler_build_commit())

    /// Returns the output of `--version`, for example `warbler 0.1.0 (commit 13717cda)`.
    package static func versionLine(of program: String) -> String {
        "\(program) \(version) (commit \(commit))"
    }
}
