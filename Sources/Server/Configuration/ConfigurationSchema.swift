/// Every key there is, in the order of the printed file. The documentation is what a person reads
/// in `warblerd --print-default-configuration`; each value has its unit in its name or there.
package enum ConfigurationSchema {
    package struct Section: Sendable {
        package let name: String
        package let documentation: String
        package let settings: [Setting<Configuration>]
    }

    package static let sections: [Section] = [
        server, network, push, data, keys, partitions, cluster, storage, passwords, ldap, audit,
        limits, rateLimits, calls, media, logging, metrics, admin,
    ]

    /// The documented sections and the hidden `testing` section.
    static let allSections = sections + [testing]

    package static let settings: [String: Setting<Configuration>] = Dictionary(
        uniqueKeysWithValues: allSections.flatMap(\.settings).map { ($0.path, $0) }
    )

    /// Sections with an entry for each thing of their kind.
    package static let lists: [ListSection] = [listeners, openIDProviders]

    private static let listeners = ListSection(
        "listen",
        after: "server",
        \.listen,
        of: Configuration.Listener(),
        isEmptyAllowed: false,
        """
        Where clients connect: one entry for each address. Plain HTTP is served on loopback
        addresses only; any other address needs a certificate and its key, or
        `behind_proxy: true` when a reverse proxy in front ends TLS.
        """,
        [
            .text("address", \.address, "An IP address, or localhost.") {
                text throws(SettingProblem) in
                guard text == "localhost" || AddressRange.parse(text) != nil else {
                    throw SettingProblem(
                        message: "must be an IP address or localhost, not \"\(text)\""
                    )
                }
            },
            .integer("port", \.port, 0...65_535, "0 lets the system choose; the log names it."),
            .flag("behind_proxy", \.behindProxy, "Serve plain HTTP although not on loopback."),
            .optionalText(
                "tls_certificate_file",
                \.tlsCertificateFile,
                "PEM, the whole chain. Read again on SIGHUP, with the key."
            ),
            .optionalText("tls_key_file", \.tlsKeyFile, "PEM, readable by its owner only."),
        ]
    )

    private static let server = Section(
        name: "server",
        documentation: "Who this server is.",
        settings: [
            .text(
                "server.name",
                \.server.name,
                "The part after the colon in user IDs (@alice:NAME). It can NEVER change once\n"
                    + "the data folder exists: every ID and signature contains it.",
                check: checkServerName
            ),
            .optionalText(
                "server.public_base_url",
                \.server.publicBaseURL,
                "What clients are told to connect to, such as https://chat.example.org. Those that log in by OAuth\n"
                    + "find the login page there; without it, they log in by password.",
                check: checkBaseURL
            ),
            .choice(
                "server.default_room_version",
                \.server.defaultRoomVersion,
                "Room version of new rooms: \"3\" to \"12\"."
            ),
            .choice(
                "server.registration",
                \.server.registration,
                "Who may register: closed (accounts are made with `warbler user create`),\n"
                    + "token (whoever has the registration token), or open (anybody)."
            ),
            .secret(
                "server.registration_token",
                \.server.registrationToken,
                "For `registration: token`. Better kept in a file of its own:"
            ),
            .optionalText(
                "server.registration_token_file",
                \.server.registrationTokenFile,
                "A file whose first line is the token, readable by its owner only."
            ),
            .integer(
                "server.access_token_seconds",
                \.server.accessTokenSeconds,
                5...2_592_000,
                "How long access tokens hold that their client renews by itself. It asks for that when it logs\n"
                    + "in (`refresh_token`); all others hold until logout. Some renew theirs a minute early."
            ),
            .choice(
                "server.second_factor_for",
                \.server.secondFactorFor,
                "Who must use multi-factor authentication (MFA): nobody, administrators (every role except\n"
                    + "person and bot), everybody, or auto. Users without a second factor enrol at their next login;\n"
                    + "`warbler user list --without-second-factor` lists them. MFA needs the login page, and therefore\n"
                    + "`public_base_url`. Without the login page, the server refuses to start with administrators or\n"
                    + "everybody. auto means administrators if there is a login page, and nobody (with a warning) if not."
            ),
            .choice(
                "server.encrypt_new_rooms",
                \.server.encryptNewRooms,
                "Which new rooms are encrypted from end to end, whatever a client asks for: off (the\n"
                    + "client decides, and most do it for rooms that are not public), dm (direct messages),\n"
                    + "private (those, and all rooms that are not public), or all."
            ),
            .flag(
                "server.directory_without_login",
                \.server.directoryWithoutLogin,
                "Show the list of public rooms to people who are not logged in."
            ),
            .flag(
                "server.public_profiles",
                \.server.publicProfiles,
                "Show names and avatars to who is not logged in. That also tells anybody which accounts\n"
                    + "there are."
            ),
            .flag(
                "server.presence",
                \.server.presence,
                "Show people who share a room which of them are online. Their apps are woken for it every 10\n"
                    + "seconds at most. Servers with many thousands of people mostly do without."
            ),
            .flag(
                "server.notices",
                \.server.notices,
                "Tell people what happens to their accounts, such as a login on a new device, in a room of the\n"
                    + "server's own."
            ),
            .integer(
                "server.shutdown_grace_seconds",
                \.server.shutdownGraceSeconds,
                0...600,
                "How long a stop waits for requests under way."
            ),
        ]
    )

    private static let network = Section(
        name: "network",
        documentation: "What is believed about connections.",
        settings: [
            .ranges(
                "network.trusted_proxies",
                \.network.trustedProxies,
                "Reverse proxies whose X-Forwarded-For is believed, as addresses or ranges. Everybody\n"
                    + "else's is ignored. Name yours if it runs on another machine."
            ),
            .flag(
                "network.token_in_query",
                \.network.tokenInQuery,
                "Accept ?access_token= beside the Authorization header. Not logged here, but by what is\n"
                    + "in between."
            ),
        ]
    )

    private static let push = Section(
        name: "push",
        documentation:
            "Apps on phones are woken by push gateways, web servers that each app names. This server calls\n"
            + "them on the Internet only, over HTTPS.",
        settings: [
            .ranges(
                "push.gateways_inside",
                \.push.gatewaysInside,
                "Gateways of your own network that may be called as well, also over plain HTTP: addresses or\n"
                    + "ranges. Anybody with an account can have them called, so name no more than these."
            ),
            .flag(
                "push.tells_content",
                \.push.tellsContent,
                "Tell gateways what was said, and by whom, unless an app wants IDs only. Otherwise they learn\n"
                    + "in which room something happened, and the app fetches the rest itself."
            ),
        ]
    )

    private static let data = Section(
        name: "data",
        documentation: "Where everything is kept, encrypted.",
        settings: [
            .text(
                "data.directory",
                \.data.directory,
                "Relative paths here and below start at the folder of this file."
            )
        ]
    )

    private static let keys = Section(
        name: "keys",
        documentation:
            "The root key: 32 bytes that open everything else. Keep a copy somewhere else:\n"
            + "without it the data cannot be read by anybody, ever.",
        settings: [
            .choice(
                "keys.provider",
                \.keys.provider,
                "file: read `path`; exec: run `command` and read its output; env: read the\n"
                    + "environment variable `variable`."
            ),
            .text("keys.path", \.keys.path, "For provider file. Mode 0600."),
            .texts(
                "keys.command",
                \.keys.command,
                "For provider exec: a program and its arguments, run without a shell."
            ),
            .text("keys.variable", \.keys.variable, "For provider env."),
            .flag(
                "keys.require_separate_root_key",
                \.keys.requireSeparateRootKey,
                "Refuse to start when the key file is on the data's file system (E-KEY-003);\n"
                    + "otherwise that is a warning: who steals the disk then has both."
            ),
            .integer(
                "keys.rotation_days",
                \.keys.rotationDays,
                1...365,
                "Age at which a new data-key epoch begins, without a restart."
            ),
        ]
    )

    private static let partitions = Section(
        name: "partitions",
        documentation: "Units of ordering and, in a cluster, of placement.",
        settings: [
            .integer(
                "partitions.count",
                \.partitions.count,
                1...4_095,
                "Fixed when the data folder is made; later starts must say the same."
            )
        ]
    )

    private static let cluster = Section(
        name: "cluster",
        documentation: "Several nodes together. One by itself needs nothing of it.",
        settings: [
            .integer(
                "cluster.out_of_touch_seconds",
                \.cluster.outOfTouchSeconds,
                2...3_600,
                "A node that has heard nothing of an account for so long lets nobody in with its\n"
                    + "access tokens (503): they may have been logged out at another node."
            )
        ]
    )

    private static let media = Section(
        name: "media",
        documentation: "Pictures and other files that people upload. Every node keeps all of them.",
        settings: [
            .bytes(
                "media.upload_bytes",
                \.media.uploadBytes,
                1 << 20...1 << 40,
                "Largest file; larger ones are answered 413 M_TOO_LARGE."
            ),
            .bytes(
                "media.bytes_per_user",
                \.media.bytesPerUser,
                1 << 20...1 << 50,
                "All files of one user together, and one file for each 64 KiB of it (100 at least);\n"
                    + "more are answered 403 M_USER_LIMIT_EXCEEDED."
            ),
            .bytes(
                "media.bytes",
                \.media.bytes,
                1 << 20...1 << 60,
                "All files together; more are answered 503, as where the disk is nearly full."
            ),
            .integer(
                "media.keep_days",
                \.media.keepDays,
                0...36_500,
                "Older files are removed, but for pictures that people and rooms have now; 0 keeps all.\n"
                    + "What was sent in encrypted rooms goes, too: nobody can tell who still needs it."
            ),
        ]
    )

    private static let storage = Section(
        name: "storage",
        documentation: "Memory and disk.",
        settings: [
            .bytes(
                "storage.cache_bytes",
                \.storage.cacheBytes,
                1 << 20...1 << 40,
                "Memory for blocks read from disk."
            ),
            .bytes(
                "storage.log_write_buffer_bytes",
                \.storage.logWriteBufferBytes,
                1 << 20...1 << 34,
                "Memory before the message log is written to tables."
            ),
            .bytes(
                "storage.state_write_buffer_bytes",
                \.storage.stateWriteBufferBytes,
                1 << 20...1 << 34,
                "The same for what is derived from the log."
            ),
            .bytes(
                "storage.reserve_low_bytes",
                \.storage.reserveLowBytes,
                0...1 << 44,
                "Below this much free space writes are refused (503), but for redactions,\n"
                    + "logouts and others that give space or access back; reads go on, and\n"
                    + "writes resume by themselves when there is room again."
            ),
            .bytes(
                "storage.reserve_critical_bytes",
                \.storage.reserveCriticalBytes,
                0...1 << 44,
                "Below this those are refused too."
            ),
        ]
    )

    private static let passwords = Section(
        name: "passwords",
        documentation: "Stored as Argon2id.",
        settings: [
            .integer(
                "passwords.characters_min",
                \.passwords.charactersMin,
                1...128,
                "Shortest password accepted for a new account or a change. The 10,000 commonest of 8\n"
                    + "characters or more are refused whatever is said here."
            ),
            .bytes(
                "passwords.memory_bytes",
                \.passwords.memoryBytes,
                8 << 20...1 << 30,
                "Argon2id memory for each hash."
            ),
            .integer("passwords.passes", \.passwords.passes, 1...64, "Argon2id passes."),
            .integer(
                "passwords.concurrent_hashes",
                \.passwords.concurrentHashes,
                1...64,
                "Hashes computed at once; each takes a core and memory_bytes. One core is always left\n"
                    + "for the rest of the server, if there are two."
            ),
            .integer(
                "passwords.waiting_hashes",
                \.passwords.waitingHashes,
                1...100_000,
                "Logins that may be under way; more are answered 503, and so are more than a quarter of\n"
                    + "them from one address (IPv6: one /48)."
            ),
        ]
    )

    private static let calls = Section(
        name: "calls",
        documentation: "Servers beside this one that carry voice and pictures.",
        settings: [
            .texts(
                "calls.turn_uris",
                \.calls.turnURIs,
                "A TURN server such as coturn, for calls between two people behind firewalls:\n"
                    + "[\"turn:turn.example.org:3478?transport=udp\"]"
            ),
            .secret(
                "calls.turn_secret",
                \.calls.turnSecret,
                "Its `static-auth-secret`. Better kept in a file of its own:"
            ),
            .optionalText(
                "calls.turn_secret_file",
                \.calls.turnSecretFile,
                "A file whose first line is the secret, readable by its owner only."
            ),
            .integer(
                "calls.turn_credential_seconds",
                \.calls.turnCredentialSeconds,
                60...604_800,
                "How long somebody may use it before their client asks again."
            ),
            .optionalText(
                "calls.livekit_service_url",
                \.calls.livekitServiceURL,
                "Where Element's calls meet: the address of lk-jwt-service beside a LiveKit server.\n"
                    + "It asks this server who somebody is.",
                check: checkBaseURL
            ),
        ]
    )

    private static let logging = Section(
        name: "logging",
        documentation: "One line for each thing worth knowing.",
        settings: [
            .choice("logging.format", \.logging.format, "text or json (one object per line)."),
            .choice(
                "logging.level",
                \.logging.level,
                "trace, debug, info, notice, warning, error or critical."
            ),
            .optionalText(
                "logging.file",
                \.logging.file,
                "Appended to; null writes to standard error."
            ),
        ]
    )

    private static let metrics = Section(
        name: "metrics",
        documentation: "GET /metrics in the OpenMetrics text format.",
        settings: [
            .choice(
                "metrics.serve",
                \.metrics.serve,
                "off, loopback (requests from this machine only), or everyone."
            )
        ]
    )

    private static let admin = Section(
        name: "admin",
        documentation: "The local socket that the `warbler` command talks to.",
        settings: [
            .optionalText(
                "admin.socket_path",
                \.admin.socketPath,
                "null puts admin.sock into the data folder. Only the server's own user and\n"
                    + "root are answered."
            )
        ]
    )
}

/// RFC 3986's reg-name as Matrix narrows it: a DNS name, an IPv4 address or a bracketed IPv6
/// address, with an optional port; at most 230 bytes, so that a user ID fits into 255.
private func checkServerName(_ name: String) throws(SettingProblem) {
    let problem = SettingProblem(
        message: "must be a host name such as example.org, with an optional port, not \"\(name)\""
    )
    guard name.utf8.count <= 230 else {
        throw SettingProblem(message: "must not be longer than 230 bytes")
    }
    var host = Substring(name)
    let portStart: Substring.Index?
    if host.hasPrefix("[") {
        guard let close = host.firstIndex(of: "]") else { throw problem }
        guard AddressRange.parse(String(host[...close])) != nil else { throw problem }
        portStart = host.index(after: close)
        host = host[..<close]
    } else {
        portStart = host.firstIndex(of: ":")
        let labels = host[..<(portStart ?? host.endIndex)]
        let allowed = labels.utf8.allSatisfy {
            switch $0 {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "-"):
                true
            default: false
            }
        }
        guard allowed, !labels.isEmpty else { throw problem }
    }
    guard let portStart, portStart != name.endIndex else { return }
    let port = name[portStart...]
    guard port.first == ":", let number = Int(port.dropFirst()), (1...65_535).contains(number)
    else { throw problem }
}

private func checkBaseURL(_ url: String) throws(SettingProblem) {
    guard url.hasPrefix("https://") || url.hasPrefix("http://"), !url.hasSuffix("/"),
        !url.contains(" "), url.contains("://"), !url.hasSuffix("://")
    else {
        throw SettingProblem(
            message: "must be a URL such as https://chat.example.org, without a slash at the end"
        )
    }
}
