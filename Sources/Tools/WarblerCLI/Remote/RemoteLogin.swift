import AdminProtocol
import ArgumentParser
import Egress
import Glibc
import KeyFiles

/// Where this Unix user is logged in: at one server, until `warbler logout`. A login that has ended stays here too,
/// so that no command meant for that server goes to the node on this machine instead.
struct RemoteLogin {
    let server: RemoteServer
    let token: String
    /// `@anna:example.org (support)`
    let person: String
    private let home: String

    private static let version: Int64 = 1

    /// What is kept of this server beyond a logout. Only this user may look into it.
    var folder: String { "\(home)/\(server.url.host.lowercased())_\(server.url.port)" }

    private static var home: String? {
        let state =
            environmentValue("XDG_STATE_HOME")
            ?? environmentValue("HOME").map { $0 + "/.local/state" }
        return state.map { $0 + "/warbler" }
    }

    /// Nil where there is none. Another user's is none: `sudo` may have left `$HOME` as it was.
    static func current() throws -> RemoteLogin? {
        var status = stat()
        guard let home, stat(home + "/login", &status) == 0, status.st_uid == geteuid() else {
            return nil
        }
        guard let bytes = try? readSmallFile(home + "/login"),
            let kept = try? AdminValue(parsing: bytes),
            kept["version"]?.integer == version, let token = kept["token"]?.string,
            let person = kept["person"]?.string,
            let server = RemoteServer(
                kept["server"]?.string ?? "",
                authorities: kept["authorities"]?.string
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
        return RemoteLogin(server: server, token: token, person: person, home: home)
    }

    /// In the place of any other.
    static func keep(
        _ token: String,
        of person: String,
        at server: RemoteServer
    ) throws -> RemoteLogin {
        guard let home, home.hasPrefix("/") else {
            throw Outcome.fail(
                "Cannot save the login. Set $HOME or $XDG_STATE_HOME to an absolute path.",
                Outcome.configuration
            )
        }
        let login = RemoteLogin(server: server, token: token, person: person, home: home)
        let kept: AdminValue = [
            "version": .integer(version), "server": .string(server.address),
            "authorities": server.authorities.map { .string($0) } ?? .null,
            "person": .string(person), "token": .string(token),
        ]
        do {
            var path = ""
            for name in login.folder.split(separator: "/") {
                path += "/" + name
                if access(path, F_OK) != 0 { try makeFolder(path) }
            }
            try replaceFile(Array(kept.json().utf8), at: home + "/login")
        } catch {
            throw Outcome.fail("Cannot save the login in \(home): \(error)", Outcome.refused)
        }
        return login
    }

    /// Ends it at the server, and says so where that was not heard.
    func revoke() -> Bool {
        do throws(RemoteServer.Problem) {
            _ = try server.post([("token", token)], to: "revoke")
            return true
        } catch {
            _ = server.outcome(of: error)
            Terminal.complain(
                """
                The login was removed from this machine, but \(server.address) did not revoke it. \
                It remains valid for up to eight hours. To revoke it now, choose \"Sign out of \
                all devices\" on the My account page.
                """
            )
            return false
        }
    }

    func forget() throws { try removeFile(home + "/login") }
}

extension RemoteServer {
    func outcome(of problem: Problem, json: Bool = false) -> ExitCode {
        switch problem {
        case .unreachable(let why):
            Outcome.fail("Cannot connect to \(address): \(why)", Outcome.unreachable)
        case .interrupted(let why): Outcome.brokeOff(why)
        case .refused(let failure): Outcome.refusal(failure, json: json)
        }
    }
}
