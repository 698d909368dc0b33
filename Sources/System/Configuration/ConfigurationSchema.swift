import Primitives

/// The schema of all settings, in the order of the generated file.
///
/// `warblerd --print-default-config` prints the documentation. Each setting's unit appears in its
/// name or its documentation.
package enum ConfigurationSchema {
    /// A top-level section of the file and its settings.
    package struct Section: Sendable {
        package let name: String
        package let documentation: String
        package let settings: [Setting<Configuration>]
    }

    package static let sections: [Section] = [
        server, branding, webClient, permissions, network, outbound, push, data, keys, partitions,
        cluster,
        storage, login, passwords,
        ldap, audit, approvals, detection, email, alerts,
        limits, rateLimits, calls, media, search, mcp, logging, metrics, admin,
    ]

    /// The documented sections and the hidden `testing` section.
    static let allSections = sections + [testing]

    package static let settings: [String: Setting<Configuration>] = Dictionary(
        uniqueKeysWithValues: allSections.flatMap(\.settings).map { ($0.path, $0) }
    )

    /// The sections that are lists of entries.
    package static let lists: [ListSection] = [listeners, openIDProviders]

    private static let listeners = ListSection(
        "listen",
        after: "server",
        \.listen,
        of: Configuration.Listener(),
        isEmptyAllowed: false,
        """
        The addresses on which this node accepts client connections. At least one entry is
        required. Plain HTTP is allowed only on loopback addresses. Any other address
        requires either a TLS certificate and key, or `behind_proxy: true`.
        """,
        [
            .text(
                "address",
                \.address,
                "The IP address to listen on, or localhost. Use 0.0.0.0 for all IPv4 interfaces."
            ) {
                text throws(SettingProblem) in
                guard text == "localhost" || IPAddress(host: text) != nil else {
                    throw SettingProblem(
                        message: "must be an IP address or localhost, not \"\(text)\""
                    )
                }
            },
            .integer(
                "port",
                \.port,
                0...65_535,
                """
                The TCP port. With 0, the operating system chooses a free port, and the server
                writes the port number to its log.
                """
            ),
            .flag(
                "behind_proxy",
                \.behindProxy,
                """
                Allows plain HTTP on an address other than loopback. Enable this only if a reverse
                proxy terminates TLS, and add the proxy to `network.trusted_proxies`. Traffic
                between the proxy and this node is not encrypted.
                """
            ),
            .optionalText(
                "tls_certificate_file",
                \.tlsCertificateFile,
                """
                A PEM file with the TLS certificate, followed by its intermediate certificates.
                All TLS listeners must use the same certificate and key. The server reloads both
                files when they change. With null, the listener serves plain HTTP.
                """
            ),
            .optionalText(
                "tls_key_file",
                \.tlsKeyFile,
                """
                A PEM file with the private key of the certificate. Give the file mode 0600, or
                mode 0640 with the owner root and a group of the server.
                """
            ),
        ]
    )

    private static let server = Section(
        name: "server",
        documentation: "The identity of the homeserver and its policies for accounts and rooms.",
        settings: [
            .text(
                "server.name",
                \.server.name,
                """
                The Matrix server name, which is the part after the colon in user IDs
                (@alice:example.org). You CANNOT change the name after the data directory has been
                created, because IDs and signatures contain it.
                """,
                check: checkServerName
            ),
            .optionalText(
                "server.public_base_url",
                \.server.publicBaseURL,
                """
                The URL at which clients reach this server, without a trailing slash, for example
                https://chat.example.org. An https:// URL (or an http:// URL on localhost) enables
                the login page, which OAuth 2.0 login, MFA and OIDC require. With null, there is
                no login page, and clients log in with a password only.
                """,
                check: checkBaseURL
            ),
            .choice(
                "server.default_room_version",
                \.server.defaultRoomVersion,
                """
                The Matrix room version of a new room if the client does not request one, from "3"
                to "12".
                """
            ),
            .choice(
                "server.registration",
                \.server.registration,
                """
                Controls whether users can register their own accounts.
                  closed: Registration is disabled. Use `warbler user create` instead.
                  token: Registration requires the registration token.
                  open: Any client that can reach the server can register. This attracts spam on
                    the public Internet.
                """
            ),
            .secret(
                "server.registration_token",
                \.server.registrationToken,
                """
                The shared token that users must enter when `registration` is token. Prefer
                `registration_token_file`, which keeps the secret out of this file.
                """
            ),
            .optionalText(
                "server.registration_token_file",
                \.server.registrationTokenFile,
                """
                A file whose first line is the registration token. The file must have mode 0600,
                or mode 0640 with the owner root and a group of the server. Do not set both this
                setting and `registration_token`.
                """
            ),
            .integer(
                "server.refreshable_access_token_lifetime_seconds",
                \.server.accessTokenSeconds,
                5...2_592_000,
                """
                The lifetime of an access token that is issued together with a refresh token. A
                shorter lifetime limits how long a stolen access token is useful. Some clients
                refresh a minute before expiry, so avoid values near or below 60. Access tokens of
                clients that do not use refresh tokens remain valid until the session ends.
                """
            ),
            .integer(
                "server.refresh_token_grace_seconds",
                \.server.refreshGraceSeconds,
                0...604_800,
                """
                The time for which the previous refresh token stays valid after the client has
                used its new tokens, and for which two copies of one session can both refresh.
                Later reuse logs the device out. 0 follows the Matrix specification strictly, but
                can log out Element X, whose app and notification process refresh independently.
                """
            ),
            .integer(
                "server.max_session_age_seconds",
                \.server.sessionAgeSecondsMax,
                0...315_360_000,
                """
                The time after a login at which a device must log in again, or 0 for no limit.
                The server keeps the device, but some clients delete their encryption keys.
                """
            ),
            .integer(
                "server.session_idle_timeout_seconds",
                \.server.sessionIdleSecondsMax,
                0...315_360_000,
                """
                The time without any request after which a device must log in again, or 0 for no
                limit. The server keeps the device, but some clients delete their encryption keys.
                """
            ),
            .choice(
                "server.mfa_required_for",
                \.server.secondFactorFor,
                """
                Selects the users who must use multi-factor authentication (MFA, also called
                two-factor authentication). The second factor is a passkey or an authenticator
                app.
                  none: MFA is optional for all users.
                  administrators: MFA is required for every role except user and bot.
                  all: MFA is required for all users.
                  auto: The same as `administrators` if the login page is enabled. Otherwise, the
                    same as `none`, and the server logs a warning.
                MFA requires the login page (see `public_base_url`). Without the login page, the
                server refuses to start if the value is `administrators` or `all`. Users who need
                a second factor and have none must enrol at their next login. To list users
                without a second factor, run `warbler user list --without-mfa`.
                """
            ),
            .choice(
                "server.encrypt_new_rooms",
                \.server.encryptNewRooms,
                """
                Selects the new rooms in which the server enables end-to-end encryption even if
                the client does not request it. Existing rooms are not encrypted. Stored data is
                always encrypted at rest, regardless of this setting. Spaces and server notice
                rooms are not encrypted. With dm, private or all, the server rejects unencrypted
                messages in every encrypted room.
                  off: The client decides. Most clients encrypt rooms that are not public.
                  dm: Direct messages.
                  private: Direct messages and all other rooms that are not public.
                  all: All rooms.
                  never: None. The server also prevents clients from enabling encryption, so that
                    search, webhooks and legal holds work in every new room.
                """
            ),
            wellKnown,
            .flag(
                "server.public_room_directory",
                \.server.directoryWithoutLogin,
                """
                Allows clients to read the room directory (the list of published rooms) without
                logging in. With false, only logged-in users can read it or resolve the alias of a
                private room.
                """
            ),
            .flag(
                "server.public_profiles",
                \.server.publicProfiles,
                """
                Allows clients to read user profiles (display names and avatar URLs) without
                logging in. An attacker can then test which accounts exist.
                """
            ),
            .flag(
                "server.presence",
                \.server.presence,
                """
                Enables presence: users who share a room can see whether the others are online. A
                client receives presence updates at most once every 10 seconds. Disable presence
                to reduce the load on a server with many thousands of users.
                """
            ),
            .flag(
                "server.notices",
                \.server.notices,
                """
                Sends server notices to users about security events on their accounts, such as a
                login from a new device. Each user receives the notices in a dedicated room.
                """
            ),
            .choice(
                "server.email_digest",
                \.server.emailDigest,
                """
                The emails about missed mentions and direct messages, which need email.smtp_url.
                They name the senders and rooms. With with_text, they also quote unencrypted messages.
                """
            ),
            .integer(
                "server.shutdown_grace_seconds",
                \.server.shutdownGraceSeconds,
                0...600,
                """
                The maximum time that the node waits for in-flight requests during shutdown. With
                0, the node does not wait.
                """
            ),
            .optionalInteger(
                "server.cores",
                \.server.cores,
                1...256,
                """
                The number of CPU cores for which the node sizes its thread pools. With null, the
                node uses its CPU affinity and the CPU quota of its container or service, up to 64
                cores (`warbler guide Install#resources-threads-caches-and-connections`).
                """
            ),
        ]
    )

    private static let network = Section(
        name: "network",
        documentation: "How the server determines the address and the access token of a client.",
        settings: [
            .ranges(
                "network.trusted_proxies",
                \.network.trustedProxies,
                """
                The IP addresses or CIDR ranges of your reverse proxies. The server takes the
                client address from the X-Forwarded-For header only on connections from these
                addresses. If your proxy is missing, all users share the rate limits of the
                proxy's address. List only proxies that you control, because a listed host can
                forge client addresses and so bypass rate limits and IP rules.
                """
            ),
            .ranges(
                "network.office_networks",
                \.network.officeNetworks,
                """
                Up to 100 IP addresses or CIDR ranges that many of your users share, such as those
                of an office or a VPN. These networks have larger `limits` and `rate_limits`, and
                ten times the password attempts while an attack is throttled. List an office if its
                users register their own accounts, if more than 20 logins overlap, or if more than
                200 devices reconnect at once after a restart. List an IPv6 network as /64 or
                larger, and as /48 to relax the throttle too. Do not list a guest network, because
                one hostile client can use up the limits of its address and lock out its neighbours.
                """,
                countMax: 100
            ),
            httpRedirectPort, acmeWebroot,
            .flag(
                "network.token_in_query",
                \.network.tokenInQuery,
                """
                Accepts access tokens in the `access_token` query parameter in addition to the
                Authorization header. Enable this only for old clients that need it. Warbler does
                not log the parameter, but proxies often log URLs and would expose the tokens.
                """
            ),
        ]
    )

    private static let push = Section(
        name: "push",
        documentation: """
            Push notifications. Each mobile app registers the URL of its push gateway, and the
            server sends notifications to that URL. By default, the server contacts only
            public Internet addresses, and only over HTTPS.
            """,
        settings: [
            .ranges(
                "push.allowed_private_networks",
                \.push.allowedPrivateNetworks,
                """
                Private IP addresses or CIDR ranges at which push gateways are also allowed. Plain
                HTTP is allowed for these addresses. Any user can make the server send requests to
                them (server-side request forgery, SSRF), so list only your own gateways.
                """
            ),
            .flag(
                "push.include_content",
                \.push.includesContent,
                """
                Includes the sender and the event content in push notifications, unless the app
                requests IDs only. The operator of the push gateway can then read messages that
                are not end-to-end encrypted. With false, a notification identifies only the room
                and the event, and the app fetches the content from the server.
                """
            ),
        ]
    )

    private static let cluster = Section(
        name: "cluster",
        documentation:
            "Settings for clusters of several nodes.",
        settings: regionSettings + seedSettings + [
            .flag(
                "cluster.auto_finalize",
                \.cluster.autoFinalize,
                """
                Whether the server finalizes an upgrade by itself once all nodes have been healthy
                on the new release for 24 hours and a backup is up to date. Finalization ends the
                option to roll back. If the value is false on any node, an upgrade is finalized only
                by `warbler cluster finalize`. This also applies to a single node.
                """
            ),
            .optionalInteger(
                "cluster.max_auth_staleness_seconds",
                \.cluster.authStalenessSecondsMax,
                2...604_800,
                """
                How long a node continues to accept a user's access tokens after it loses contact
                with the leader of that user's partition. After this time, the node responds with
                HTTP 503, because the tokens might have been revoked on another node. A higher
                value tolerates longer network failures, but a revoked token also remains usable
                for longer on an isolated node. If the value is null, the time is 10 seconds, or
                24 hours in a multi-region cluster. There, it also limits how long a region serves
                its own accounts without contact with the home region. A node that reaches no quorum
                cannot lock users, and therefore uses at most 3,600 seconds.
                """
            ),
        ]
    )

    private static let passwords = Section(
        name: "passwords",
        documentation: """
            The password policy and password hashing. Passwords are stored as Argon2id hashes.
            """,
        settings: [
            .integer(
                "passwords.min_characters",
                \.passwords.charactersMin,
                1...128,
                """
                The minimum length of a new or changed password. Regardless of this setting, the
                server rejects the 10,000 most common passwords of 8 or more characters.
                """
            ),
            .bytes(
                "passwords.argon2_memory_bytes",
                \.passwords.memoryBytes,
                8 << 20...1 << 30,
                """
                The memory that Argon2id uses to compute one hash. A higher value makes stolen
                hashes harder to crack, but makes logins slower.
                """
            ),
            .integer(
                "passwords.argon2_passes",
                \.passwords.passes,
                1...64,
                """
                The number of Argon2id iterations. A higher value makes stolen hashes harder to
                crack, but makes logins slower.
                """
            ),
            .optionalInteger(
                "passwords.max_concurrent_hashes",
                \.passwords.concurrentHashes,
                1...64,
                """
                The maximum number of password hashes that the node computes at the same time.
                Each hash uses one CPU core and `argon2_memory_bytes` of memory. On a machine with
                several cores, one core is always left for other work. With null, the limit is half
                of the cores, and at least 2.
                """
            ),
            .integer(
                "passwords.max_queued_hashes",
                \.passwords.waitingHashes,
                1...100_000,
                """
                The maximum number of requests, such as logins, that can wait for a password hash.
                One client address (for IPv6, one /48 network) can occupy at most a quarter of the
                queue. Further requests fail with HTTP 503.
                """
            ),
        ]
    )

    private static let calls = Section(
        name: "calls",
        documentation: """
            External services for voice and video calls. Warbler does not relay calls itself.
            """,
        settings: [
            .texts(
                "calls.turn_uris",
                \.calls.turnURIs,
                """
                The URIs of a TURN server, such as coturn, which relays one-to-one calls between
                clients behind NAT or firewalls. A TURN server also requires the shared secret.
                With an empty list, clients are offered no TURN server.
                Example: ["turn:turn.example.org:3478?transport=udp"]
                """,
                check: checkTURNURI
            ),
            .secret(
                "calls.turn_shared_secret",
                \.calls.turnSecret,
                """
                The secret from which the server derives temporary TURN credentials. It must equal
                `static-auth-secret` in the coturn configuration. Prefer
                `turn_shared_secret_file`, which keeps the secret out of this file.
                """
            ),
            .optionalText(
                "calls.turn_shared_secret_file",
                \.calls.turnSecretFile,
                """
                A file whose first line is the TURN shared secret. The file must have mode 0600,
                or mode 0640 with the owner root and a group of the server. Do not set both this
                setting and `turn_shared_secret`.
                """
            ),
            .integer(
                "calls.turn_user_lifetime_seconds",
                \.calls.turnCredentialSeconds,
                60...604_800,
                "The lifetime of the TURN credentials that the server issues to a client."
            ),
            .optionalText(
                "calls.livekit_service_url",
                \.calls.livekitServiceURL,
                """
                The URL of the LiveKit authorization service (lk-jwt-service) that Element Call
                uses, without a trailing slash. That service contacts this server to verify the
                identity of users. With null, no such service is advertised to clients.
                """,
                check: checkBaseURL
            ),
        ]
    )

    private static let logging = Section(
        name: "logging",
        documentation: "The diagnostic log of the server process. For the audit log, see `audit`.",
        settings: [
            .choice(
                "logging.format",
                \.logging.format,
                "The log format: text, or json (one JSON object per line)."
            ),
            .choice(
                "logging.level",
                \.logging.level,
                """
                The lowest severity that is logged: trace, debug, info, notice, warning, error or
                critical. SIGHUP applies a change without a restart.
                """
            ),
            .optionalText(
                "logging.file",
                \.logging.file,
                """
                The file to which the log is appended. With null, the log is written to standard
                error. For log rotation, SIGHUP reopens this file, or the file to which standard
                error is redirected.
                """
            ),
        ] + accessLogAndSyslog
    )

    private static let admin = Section(
        name: "admin",
        documentation: "Local administration with the `warbler` command.",
        settings: [
            .optionalText(
                "admin.socket_path",
                \.admin.socketPath,
                """
                The path of the Unix socket to which the `warbler` command connects, at most 107
                bytes long. With null, the socket is admin.sock in the data directory. The server
                accepts connections only from root and from the operating system user that runs
                the server.
                """
            )
        ]
    )
}
