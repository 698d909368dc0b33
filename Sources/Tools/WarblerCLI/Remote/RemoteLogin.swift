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
                "\(home)/login cannot be read: remove it, and log in again",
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
            throw Outcome.fail("$HOME names no folder to keep the login in", Outcome.configuration)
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
        } catch { throw Outcome.fail("the login cannot be kept: \(error)", Outcome.refused) }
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
                "the login at \(server.address) is forgotten here, but holds there until its eight hours are over, "
                    + "or you log out everywhere on My account"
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
            Outcome.fail("\(address) cannot be asked: \(why)", Outcome.unreachable)
        case .interrupted(let why): Outcome.brokeOff(why)
        case .refused(let failure): Outcome.refusal(failure, json: json)
        }
    }
}
