import Glibc
package import HTTPService
package import Logging
import NodeStorage
import Observability
package import Platform
import Primitives
import Synchronization

/// A service that reloads the TLS certificate when its files change, and warns before it expires.
///
/// It polls the files' metadata, which also detects a replaced symbolic link anywhere in a path.
/// If the new files cannot be used, the previous certificate stays in use.
package final class CertificateWatcher: Sendable {
    /// The interval between attempts to load rejected files that have not changed. A certificate
    /// that is not valid yet becomes valid without a change.
    private static let retrySeconds = 10
    private static let warningSeconds = 21 * 86_400

    /// The identity, size and change time of each file. The entry of a missing file is empty.
    private typealias Version = [[Int]]

    private struct State {
        var loaded: Version
        /// The version at the previous check, and the number of checks since it appeared.
        var seen: Version
        var age = 0
        /// The last version whose failure was logged.
        var rejected: Version?
    }

    private let paths: [String]
    private let logger: Logger
    private let state: Mutex<State>

    /// Records the current version of the files. Call this before the server loads them, so that
    /// no change is missed.
    package init(_ settings: TLSSettings, _ logger: Logger) {
        paths = [settings.certificateChainPath, settings.privateKeyPath]
        self.logger = logger
        let version = Self.version(of: paths)
        state = Mutex(State(loaded: version, seen: version))
    }

    /// Returns the jobs that check the files and the expiry. The first fails while `server` rejects
    /// the files.
    package func jobs(for server: HTTPServer) -> [Job] {
        [
            Job("certificate-reload", every: .seconds(1)) { [self] run in
                check(server)
                if state.withLock({ $0.rejected == $0.seen }) { run.failWithoutLogging() }
            },
            Job("certificate-expiry", every: .seconds(86_400)) { [self] _ in warnOfExpiry(server) },
        ]
    }

    /// Logs a warning if the certificate is outside its validity period or expires soon. Clients
    /// would reject it, and nothing else reports that.
    private func warnOfExpiry(_ server: HTTPServer) {
        guard let dates = server.certificateDates else { return }
        let now = Int(WallTime.now.milliseconds / 1_000)
        let isGood = dates.begin <= now && now < dates.end
        guard !isGood || dates.end < now + Self.warningSeconds else { return }
        logger.log(
            isGood ? .warning : .error,
            "TLS certificate is invalid or expires soon; replace it",
            [
                .code: LogValue(.tls),
                .notBefore: LogValue(
                    utc(WallTime(milliseconds: UInt64(clamping: dates.begin) * 1_000))
                ),
                .notAfter: LogValue(
                    utc(WallTime(milliseconds: UInt64(clamping: dates.end) * 1_000))
                ),
            ]
        )
    }

    /// Reloads the files even if they have not changed, and logs the result.
    package func reload(_ server: HTTPServer) {
        state.withLock { state in
            state.rejected = nil
            load(Self.version(of: paths), into: server, &state)
        }
    }

    private func check(_ server: HTTPServer) {
        state.withLock { state in
            let version = Self.version(of: paths)
            state.age = version == state.seen ? state.age + 1 : 0
            state.seen = version
            // The first attempt waits for one check without a change, so that a program that is
            // still writing the files can finish.
            guard version != state.loaded, state.age % Self.retrySeconds == 1 else { return }
            load(version, into: server, &state)
        }
    }

    private func load(_ version: Version, into server: HTTPServer, _ state: inout State) {
        do {
            if let problem = SecretFile.problem(of: paths[1]) { throw StartFailure(.tls, problem) }
            try server.reloadTLS()
            (state.loaded, state.rejected) = (version, nil)
            logger.log(.notice, "TLS certificate reloaded")
        } catch {
            guard state.rejected != version else { return }
            state.rejected = version
            logger.log(
                .error,
                "TLS certificate reload failed; keeping the previous certificate",
                [.code: LogValue(.tls), .file: LogValue(paths[0]), .reason: LogValue("\(error)")]
            )
        }
    }

    private static func version(of paths: [String]) -> Version {
        paths.map { path in
            var status = stat()
            guard stat(path, &status) == 0 else { return [] }
            return [
                Int(truncatingIfNeeded: status.st_dev), Int(truncatingIfNeeded: status.st_ino),
                status.st_size, status.st_ctim.tv_sec, status.st_ctim.tv_nsec,
            ]
        }
    }
}
