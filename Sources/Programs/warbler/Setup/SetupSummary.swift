import AdminProtocol
import Configuration
import Glibc
import KeyFiles
import Primitives

/// The report that `warbler setup` prints once the server is ready. Its last line is a link.
struct SetupSummary {
    let cluster: TrialCluster
    let configuration: Configuration

    private var url: String {
        configuration.server.publicBaseURL ?? configuration.listen[0].localURL
    }

    func show(owner: String) {
        let paragraphs: [String?] = [
            "\nWarbler is running.", fields, pathHint, keyWarning, recoveryHint, nodes, proxyHint,
            emailHint,
            webClientHint, refusalWarning,
            link(forOwner: owner),
        ]
        Terminal.show(paragraphs.compactMap { $0 }.joined(separator: "\n\n"))
    }

    private var programs: String { Programs.directory(for: cluster.first) }
    private var keyFile: String? {
        configuration.keys.provider == .file ? configuration.keys.path : nil
    }

    private var fields: String {
        let file = cluster.first.configurationFile
        let rows: [(String, String?)] = [
            ("Homeserver URL", url), ("Server name", configuration.server.name),
            ("Web client", configuration.webClient.url),
            ("Configuration", file), ("Root key", keyFile), ("Data", configuration.data.directory),
            (
                "Command",
                programs + "/warbler" + (cluster.first.isDefault ? "" : " … --config \(file)")
            ),
        ]
        return rows.compactMap { label, value in
            value.map { "  " + label + String(repeating: " ", count: 16 - label.count) + $0 }
        }.joined(separator: "\n")
    }

    private var pathHint: String? {
        let path = (environmentValue("PATH") ?? "").split(separator: ":")
        guard !path.contains(programs[...]) else { return nil }
        return "To add `warbler` to your PATH, run:\n\n  export PATH=\"\(programs):$PATH\""
    }

    private var keyWarning: String? {
        guard let keyFile else { return nil }
        let advice =
            "Keep a copy of the root key on another machine. The data cannot be decrypted without it."
        guard SealedRootKey(at: keyFile) == nil else {
            return
                "The root key is sealed with the TPM, and only this machine can unseal it.\n\(advice)"
        }
        guard fileStatus(keyFile)?.st_dev == fileStatus(configuration.data.directory)?.st_dev else {
            return advice
        }
        return """
            \(advice)
            Warning: the root key and the data are on the same file system, so a stolen disk exposes both.
            Before production use, move the key as described in
            `warbler guide Security#move-the-root-key`.
            """
    }

    private var recoveryHint: String? {
        guard exists(cluster.first.recoveryFile) else { return nil }
        return """
            Move the recovery file \(cluster.first.recoveryFile) to another machine now.
            A restore is impossible without it, and anyone who has it can read the backup.
            """
    }

    private var nodes: String? {
        let urls: [String] = cluster.nodes.compactMap { node in
            guard let own = try? node.configuration() else { return nil }
            return own.listen[0].localURL + (own.cluster.region.map { " (region \($0))" } ?? "")
        }
        guard urls.count > 1 else { return nil }
        return
            "A cluster of \(urls.count) nodes is running on this machine. Clients can connect to "
            + "any node:" + urls.map { "\n  " + $0 }.joined()
    }

    private var proxyHint: String? {
        let listener = configuration.listen[0]
        guard url.hasPrefix("https://"), !listener.usesTLS else { return nil }
        return "Your reverse proxy must forward \(url) to \(listener.localURL)."
            + (configuration.webClient.servedURL.map {
                "\nIt must also forward \($0.origin), and keep the Host header."
            } ?? "")
    }

    private var webClientHint: String? {
        let command = "\(cluster.first.setupCommand) --web-client"
        if let directory = configuration.webClient.directory,
            !WebClientRelease(path: directory).hasIndex
        {
            return "Warning: the web client is missing from \(directory). Run `\(command) PATH`."
        }
        guard configuration.webClient.url == nil, WebClientRelease.packaged.hasIndex else {
            return nil
        }
        return
            "Element Web is installed. To serve it, run:\n\n  \(command) \(WebClientRelease.packaged.path)"
    }

    private var refusalWarning: String? {
        let status = try? configuration.call(\.status, NoArguments())
        guard status?.node?.security.refusesAllClients == true else { return nil }
        return "Warning: " + AdmissionNotice.warning(options: cluster.first.configOption)
    }

    private var emailHint: String? {
        guard !configuration.email.isEnabled else { return nil }
        return "To send invitations and password resets by email, "
            + "see `warbler guide Configure#send-email`."
    }

    private func link(forOwner name: String) -> String {
        let landingPage = "To connect a Matrix client, open:\n\n  \(url)"
        if let reason = configuration.oauthDisabledReason {
            return "Warning: \(reason)\nSet it with `\(cluster.first.setupCommand) --public-url "
                + "URL`.\n\n\(landingPage)"
        }
        do {
            let roles = try configuration.call(\.roleList, NoArguments()).roles
            guard !roles.contains(where: { $0.role == "owner" }) else {
                return
                    "\(landingPage)\n\nTo manage the server, open the console:\n\n  \(url)/console"
            }
            let response = try configuration.call(\.userInvite, .init(name: name, admin: true))
            // The local admin socket needs no approval.
            guard case .completed(let invitation) = response else {
                throw Outcome.incompleteResponse("the node sent no invitation link")
            }
            let user = name.hasPrefix("@") ? name : "@\(name):\(configuration.server.name)"
            return "The link below ends in the admin console, \(url)/console.\n"
                + "Open this link to create the owner account \(user). It works once, for "
                + "\(invitation.validDays) days:\n\n  \(invitation.link)"
        } catch {
            return "Cannot create a link for the first owner: \(error)\nChoose another name with "
                + "--owner, or run `warbler role assign NAME owner`.\n\n\(landingPage)"
        }
    }
}
