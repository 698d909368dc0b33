import AdminProtocol
import ArgumentParser
import AuditTrail
import KeyFiles

struct LoginCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "login",
        abstract: "Gives you the commands of your role on a server, from here, for eight hours.",
        discussion: """
            You open an address in any browser, log in there with your second factor, and type here what the page \
            answers. Until `warbler logout`, every command goes to that server and says so, unless it names a node \
            of this machine by --socket or --config.
            """
    )

    @Argument(help: "The address that Matrix clients use, such as chat.example.org.") var server:
        String
    @Option(
        help: ArgumentHelp(
            "Certificates (PEM) to trust instead of the system's.",
            valueName: "file"
        )
    )
    var ca: String?

    func run() throws {
        guard let server = RemoteServer(server, authorities: try authorities()) else {
            throw Outcome.fail(
                "name the server as HOST or https://HOST:PORT; http is for this machine only",
                Outcome.usage
            )
        }
        let earlier = try RemoteLogin.current()
        let granted: AdminValue?
        do throws(RemoteServer.Problem) { granted = try grant(at: server) } catch {
            throw server.outcome(of: error)
        }
        guard let granted, let token = granted["access_token"]?.string else {
            throw Outcome.fail("not logged in: the page's answer was not given", Outcome.refused)
        }
        let person = "\(text("user_id", in: granted)) (\(text("role", in: granted)))"
        let login = try RemoteLogin.keep(token, of: person, at: server)
        _ = earlier?.revoke()
        Terminal.show("Logged in at \(server.address) as \(login.person), for eight hours.")
        login.bearWitness()
        Terminal.show("This machine is a witness of its record: \(login.witness.folder)")
        for name in NodeOptions.variables where environmentValue(name) != nil {
            Terminal.complain(
                "$\(name) is set: commands go to the node of this machine until you unset it"
            )
        }
    }

    private func text(_ name: String, in answer: AdminValue) -> String {
        Report.oneLine(answer[name] ?? .null)
    }

    private func authorities() throws -> String? {
        guard let ca else { return nil }
        let text = String(decoding: (try? readSmallFile(ca)) ?? [], as: UTF8.self)
        guard text.contains("-----BEGIN CERTIFICATE-----") else {
            throw Outcome.fail(
                "\(ca) cannot be read, or holds no certificate as PEM",
                Outcome.usage
            )
        }
        return text
    }

    /// Nil where the input ends first.
    private func grant(at server: RemoteServer) throws(RemoteServer.Problem) -> AdminValue? {
        let codes = try server.post([], to: "device")
        Terminal.show(
            """
            Open this address in a browser, within ten minutes:

                \(text("verification_uri_complete", in: codes))

            """
        )
        while true {
            Terminal.note("What the page answers: ")
            guard let answer = readLine() else { return nil }
            do throws(RemoteServer.Problem) {
                return try server.post(
                    [
                        ("grant_type", "urn:ietf:params:oauth:grant-type:device_code"),
                        ("device_code", text("device_code", in: codes)), ("answer", answer),
                    ],
                    to: "token"
                )
            } catch {
                if case .refused(let failure) = error, failure.code != "authorization_pending" {
                    throw error
                }
                // A slip of the finger, or of the network: nobody has to show a second factor again for it.
                _ = server.outcome(of: error)
            }
        }
    }
}

struct LogoutCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "logout",
        abstract: "Ends the login: commands go to the node of this machine again."
    )

    func run() throws {
        guard let login = try RemoteLogin.current() else {
            return Terminal.show("You are not logged in.")
        }
        let wasHeard = login.revoke()
        try login.forget()
        guard wasHeard else { throw Outcome.unreachable }
        Terminal.show("Logged out at \(login.server.address).")
    }
}
