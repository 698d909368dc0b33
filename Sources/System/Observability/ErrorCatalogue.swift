package import Primitives

/// The catalogue of all error codes that appear in logs, in `/readyz` and in the output of the CLI.
///
/// `warbler explain CODE` prints an entry. A test checks that the catalogue contains exactly the
/// codes that the sources use.
package enum ErrorCatalogue {
    /// The documentation of one error code.
    package struct Entry: Sendable, Equatable {
        package let code: ErrorCode
        package let title: String
        /// The cause of the error and its effect on the server.
        package let meaning: String
        /// The steps that an administrator takes to correct the error.
        package let remedy: String
        /// The exit status (sysexits.h) if the error stops the daemon, or nil if it never does.
        package let exitStatus: Int32?

        init(
            _ code: ErrorCode,
            _ title: String,
            exit exitStatus: Int32? = nil,
            _ meaning: String,
            _ remedy: String
        ) {
            self.code = code
            self.title = title
            self.meaning = meaning
            self.remedy = remedy
            self.exitStatus = exitStatus
        }
    }

    package static func entry(for code: String) -> Entry? {
        let code = ErrorCode(rawValue: code.uppercased())
        return all.first { $0.code == code }
    }

    package static let all: [Entry] = [general, node, storage, keys, cluster, backups, access]
        .flatMap { $0 }

    private static let general: [Entry] = [
        Entry(
            .config,
            "The configuration is invalid",
            exit: 78,
            """
            The configuration contains errors, or a certificate file for syslog or LDAP cannot be \
            read. The message lists each error. The node does not start with an invalid \
            configuration. If the error occurs during a reload (SIGHUP), the node continues with \
            its previous configuration.
            """,
            """
            Correct the errors, and check the result with `warbler config check FILE`. Run that \
            command as the user that runs the server. See \
            `warbler guide Configure#change-the-configuration`.
            """
        ),
        Entry(
            .listen,
            "The node cannot listen on an address",
            exit: 75,
            """
            The port is in use, the address does not belong to this machine, or the user that \
            runs the server may not use a port below 1024. The message names the address.
            """,
            """
            Run `ss -ltnp` to find the process that uses the port, and stop that process. \
            Alternatively, choose another client address with \
            `warbler setup --listen ADDRESS:PORT`. For the admin socket, check that its directory \
            exists and that the server can write to it.
            """
        ),
        Entry(
            .tls,
            "The TLS certificate or private key cannot be used",
            exit: 78,
            """
            The certificate or its private key cannot be loaded. At startup, the node exits. \
            A running node keeps the previous certificate and retries. The node also logs \
            this code daily if the certificate is not yet valid, has expired or expires within \
            three weeks. It continues to run in that case, but clients reject an invalid \
            certificate.
            """,
            """
            Check that `tls_certificate_file` and `tls_key_file` name matching PEM files that the \
            server can read, and that other users cannot read the key. Check the validity period \
            with `openssl x509 -noout -dates -in FILE`. A running node loads corrected files \
            automatically. Start the node if it has exited. See \
            `warbler guide Network#terminate-tls-on-the-node`.
            """
        ),
        Entry(
            .adminPermission,
            "Access to the admin socket is denied",
            """
            Only root and the user that runs the server can send commands through the local admin \
            socket.
            """,
            """
            Run the command with `sudo`, or with `sudo -u USER` as the user that runs the server. \
            To use your own Warbler account instead, run `warbler login SERVER`. See \
            `warbler guide Administer#administer-remotely-with-the-cli`.
            """
        ),
        Entry(
            .adminCommand,
            "The server does not support this command",
            """
            The server does not recognise the command. Usually the CLI and the server are from \
            different releases.
            """,
            """
            Compare the output of `warbler --version` and `warblerd --version`, and use the CLI \
            from the same release as the server. After an upgrade, restart the node so that it \
            runs the new release.
            """
        ),
        Entry(
            .adminArgument,
            "A command argument is missing or invalid",
            """
            The server rejected an argument of the command. The message names the argument or \
            gives the reason.
            """,
            "Run `warbler help COMMAND` to see the arguments, and run the corrected command."
        ),
        Entry(
            .adminBusy,
            "The same operation is already running",
            """
            The command was not run. A node runs only one `warbler rebuild` or restore drill at a \
            time, and only one quorum loss recovery. Only one node of a cluster can hold the stop \
            lease for a restart.
            """,
            """
            Wait until the running operation has finished, and then repeat the command. If the \
            restart of the node with the stop lease was cancelled, run \
            `warbler cluster can-stop NAME --release`.
            """
        ),
        Entry(
            .adminUnknown,
            "The command failed with an unexpected error",
            """
            The error has no more specific code, so the message is the only description. The CLI \
            and the server may be from different releases.
            """,
            """
            Read the server log with `warbler setup --logs`. Compare the output of \
            `warbler --version` and `warblerd --version`, and use the CLI from the same release \
            as the server.
            """
        ),
    ]
}
