import AdminProtocol
import ArgumentParser
import AuditTrail
import MatrixModel
import Platform

/// The `warbler login` command, which uses the OAuth device authorization grant (RFC 8628).
struct LoginCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "login",
        abstract: "Log in to a server to administer it remotely for eight hours.",
        discussion: """
            The command prints a URL. Open it in any browser, sign in with your password and a \
            second factor, and enter the confirmation code from the page in this terminal. Your \
            account needs an administrative role, which determines the commands that you may run \
            (see `warbler role`). The server needs a login page, which `server.public_base_url` \
            enables.

            Until you run `warbler logout`, commands are sent to that server over HTTPS. When the \
            login expires, they fail until you log in again. To use a node on this machine \
            instead, pass --socket or --config, or set $WARBLER_SOCKET or $WARBLER_CONFIG.

            While you are logged in, the CLI also acts as a witness: it stores signed checkpoints \
            and the hashes of the server's audit entries on this machine, and warns you if an \
            earlier entry changes.
            """
    )

    @Argument(
        help: """
            The server address that Matrix clients use, such as chat.example.org or \
            https://chat.example.org:8448.
            """
    ) var server: String
    @Option(
        help: ArgumentHelp(
            "A PEM file with CA certificates to trust instead of the system's trust store.",
            valueName: "file"
        )
    )
    var ca: String?

    func run() throws {
        guard let server = RemoteServer(server, authorities: try authorities()) else {
            throw Outcome.fail(
                """
                Invalid server address. Use HOST or https://HOST:PORT. Plain HTTP is allowed only \
                for loopback addresses.
                """,
                Outcome.usage
            )
        }
        let earlier = try RemoteLogin.current()
        let granted: JSONValue?
        do throws(RemoteServer.Problem) { granted = try grant(at: server) } catch {
            throw server.outcome(of: error)
        }
        guard let granted, let token = granted["access_token"]?.string else {
            throw Outcome.fail(
                "Login cancelled: no confirmation code was entered.",
                Outcome.refused
            )
        }
        let user = "\(text("user_id", in: granted)) (\(text("role", in: granted)))"
        let login = try RemoteLogin.save(token, of: user, at: server)
        _ = earlier?.revoke()
        Terminal.show(
            """
            Logged in to \(server.address) as \(login.user). The login is valid for eight \
            hours.
            """
        )
        login.updateWitness()
        Terminal.show("Audit log witness directory: \(login.witness.directory)")
        for name in NodeOptions.variables where environmentValue(name) != nil {
            Terminal.printError(
                """
                $\(name) is set, so commands still go to the local node. Unset it to use this \
                login.
                """
            )
        }
    }

    private func text(_ name: String, in value: JSONValue) -> String {
        Report.oneLine(value[name] ?? .null)
    }

    private func authorities() throws -> String? {
        guard let ca else { return nil }
        let text = String(decoding: (try? readSmallFile(ca)) ?? [], as: UTF8.self)
        guard text.contains("-----BEGIN CERTIFICATE-----") else {
            throw Outcome.fail(
                """
                Cannot read a certificate from \(ca). Check that the file is readable and in PEM \
                format.
                """,
                Outcome.usage
            )
        }
        return text
    }

    /// Runs the device authorization grant and returns the token response, or nil if standard input
    /// ends first.
    private func grant(at server: RemoteServer) throws(RemoteServer.Problem) -> JSONValue? {
        let codes = try server.post([], to: "device")
        Terminal.show(
            """
            Open this URL in a browser within ten minutes and sign in:

                \(text("verification_uri_complete", in: codes))

            """
        )
        while true {
            Terminal.note("Confirmation code: ")
            guard let value = readLine() else { return nil }
            do throws(RemoteServer.Problem) {
                return try server.post(
                    [
                        ("grant_type", "urn:ietf:params:oauth:grant-type:device_code"),
                        ("device_code", text("device_code", in: codes)),
                        ("confirmation_code", value),
                    ],
                    to: "token"
                )
            } catch {
                if case .refused(let failure) = error, failure.code != "authorization_pending" {
                    throw error
                }
                // After a typing mistake or a network error, prompt again, so that the user need
                // not repeat two-factor authentication.
                _ = server.outcome(of: error)
            }
        }
    }
}

struct LogoutCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "logout",
        abstract: "End the remote login started by `warbler login`.",
        discussion: "Later commands go to the node on this machine again."
    )

    func run() throws {
        guard let login = try RemoteLogin.current() else {
            return Terminal.show("You are not logged in.")
        }
        let wasRevoked = login.revoke()
        try login.delete()
        guard wasRevoked else { throw Outcome.unreachable }
        Terminal.show("Logged out of \(login.server.address).")
    }
}
