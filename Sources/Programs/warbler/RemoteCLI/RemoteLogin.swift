import AdminProtocol
import ArgumentParser
import Egress
import Glibc
import MatrixModel
import Platform
import Primitives

/// The saved login of this Unix user at one remote server, which lasts until `warbler logout`.
///
/// An expired login also stays saved, so that a command intended for that server never goes to the
/// local node instead.
struct RemoteLogin {
    let server: RemoteServer
    let token: String
    /// The user ID and role for display, such as `@anna:example.org (support)`.
    let user: String
    private let home: String

    private static let version: Int64 = 1

    /// The directory for data about this server that outlives a logout. Only this Unix user can
    /// read it.
    var directory: String { "\(home)/\(server.url.host.lowercased())_\(server.url.port)" }

    private static var home: String? {
        let state =
            environmentValue("XDG_STATE_HOME")
            ?? environmentValue("HOME").map { $0 + "/.local/state" }
        return state.map { $0 + "/warbler" }
    }

    /// Returns the saved login, or nil if there is none. A file that another user owns is ignored,
    /// because `sudo` may leave `$HOME` unchanged.
    static func current() throws -> RemoteLogin? {
        var status = stat()
        guard let home, stat(home + "/login", &status) == 0, status.st_uid == geteuid() else {
            return nil
        }
        guard let bytes = try? readSmallFile(home + "/login"),
            let saved = try? JSONValue(adminText: bytes),
            saved["version"]?.integer == version, let token = saved["token"]?.string,
            let user = saved["person"]?.string,
            let server = RemoteServer(
                saved["server"]?.string ?? "",
                authorities: saved["authorities"]?.string
            )
        else {
            throw Outcome.fail(
                """
                Cannot read the saved login \(home)/login. Delete the file and run `warbler \
                login` again.
                """,
                Outcome.configuration
            )
        }
        return RemoteLogin(server: server, token: token, user: user, home: home)
    }

    /// Saves a login, replacing any previous one.
    static func save(
        _ token: String,
        of user: String,
        at server: RemoteServer
    ) throws -> RemoteLogin {
        guard let home, home.hasPrefix("/") else {
            throw Outcome.fail(
                "Cannot save the login. Set $HOME or $XDG_STATE_HOME to an absolute path.",
                Outcome.configuration
            )
        }
        let login = RemoteLogin(server: server, token: token, user: user, home: home)
        let saved: JSONValue = [
            "version": .integer(version), "server": .string(server.address),
            "authorities": server.authorities.map { .string($0) } ?? .null,
            "person": .string(user), "token": .string(token),
        ]
        do {
            var path = ""
            for name in login.directory.split(separator: "/") {
                path += "/" + name
                if access(path, F_OK) != 0 { try ensureDirectory(path) }
            }
            try replaceFile(Array(saved.json().utf8), at: home + "/login")
        } catch {
            throw Outcome.fail("Cannot save the login in \(home): \(error)", Outcome.refused)
        }
        return login
    }

    /// Revokes the token on the server. If that fails, prints a warning and returns false.
    func revoke() -> Bool {
        do throws(RemoteServer.Problem) {
            _ = try server.post([("token", token)], to: "revoke")
            return true
        } catch {
            _ = server.outcome(of: error)
            Terminal.printError(
                """
                The login was removed from this machine, but \(server.address) did not revoke it. \
                It remains valid for up to eight hours. To revoke it now, choose \"Sign out of \
                all devices\" on the My account page.
                """
            )
            return false
        }
    }

    func delete() throws { try removeFile(home + "/login") }
}

extension RemoteServer {
    func outcome(of problem: Problem, json: Bool = false) -> ExitCode {
        switch problem {
        case .unreachable(let reason):
            Outcome.fail("Cannot connect to \(address): \(reason)", Outcome.unreachable)
        case .interrupted(let reason): Outcome.incompleteResponse(reason)
        case .refused(let failure): Outcome.refusal(failure, json: json)
        }
    }
}
