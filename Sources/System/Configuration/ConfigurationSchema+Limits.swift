/// The schema of the limit and rate limit settings.
extension ConfigurationSchema {
    static let limits = Section(
        name: "limits",
        documentation: """
            Upper limits for requests, connections and users. They protect the server against
            overload and denial-of-service attacks. The daily quotas are replenished gradually
            over 24 hours, and a request that exceeds one fails with HTTP 429.
            An address is an IPv4 address or an IPv6 /64 network. A node treats an address as
            shared while at least ten users a day authenticate from it, unless it is a loopback
            address. A shared address or an office (`network.office_networks`) has four times the
            ordinary limits on unfinished request bodies and on the memory for request bodies and
            unread responses. The defaults suit 500 users with 700 devices behind one address.
            """,
        settings: [
            .bytes(
                "limits.request_line_bytes",
                \.limits.requestLineBytes,
                1 << 10...1 << 20,
                """
                The maximum length of the HTTP request line, which includes the URL. A longer
                request fails with HTTP 414.
                """
            ),
            .bytes(
                "limits.header_bytes",
                \.limits.headerBytes,
                1 << 10...1 << 20,
                """
                The maximum total size of the headers of a request. A larger request fails with
                HTTP 431.
                """
            ),
            .integer(
                "limits.header_count",
                \.limits.headerCount,
                10...10_000,
                """
                The maximum number of headers in a request. A request with more headers fails with
                HTTP 431.
                """
            ),
            .bytes(
                "limits.body_bytes",
                \.limits.bodyBytes,
                64 << 10...64 << 20,
                """
                The maximum size of a request body. A larger request fails with HTTP 413
                (M_TOO_LARGE). Media uploads, filters and account data have their own settings.
                The limit for to-device messages (messages between devices) is not configurable.
                """
            ),
            .bytes(
                "limits.filter_body_bytes",
                \.limits.filterBodyBytes,
                1 << 10...1 << 20,
                """
                The maximum size of a sync filter, which a client stores on the server to select
                the events that it receives.
                """
            ),
            .bytes(
                "limits.account_data_body_bytes",
                \.limits.accountDataBodyBytes,
                1 << 10...1 << 20,
                """
                The maximum size of one account data event (client settings that are stored on the
                server).
                """
            ),
            .integer(
                "limits.json_depth",
                \.limits.jsonDepth,
                64...128,
                "The maximum nesting depth of arrays and objects in a JSON request body."
            ),
            .integer(
                "limits.header_timeout_seconds",
                \.limits.headSeconds,
                1...600,
                "The time within which a client must send the request line and all headers."
            ),
            .bytes(
                "limits.min_body_bytes_per_second",
                \.limits.bodyBytesPerSecond,
                1...1 << 30,
                """
                The minimum transfer rate of a request body after `body_grace_seconds` have
                passed. A slower request fails with HTTP 408.
                """
            ),
            .integer(
                "limits.body_grace_seconds",
                \.limits.bodyGraceSeconds,
                0...600,
                """
                The time at the start of a request body during which `min_body_bytes_per_second`
                is not enforced. With 0, there is no grace period.
                """
            ),
            .integer(
                "limits.idle_timeout_seconds",
                \.limits.idleSeconds,
                1...86_400,
                "The time after which the server closes a connection that has no active request."
            ),
            .optionalInteger(
                "limits.connections",
                \.limits.connections,
                10...1_000_000,
                """
                The maximum number of open client connections on this node. The node closes
                further connections. The effective limit is at most three quarters of the open
                file limit of the process. With null, the node allows one connection for every
                64 KiB of memory, and at least 20,000.
                """
            ),
            .integer(
                "limits.connections_per_address",
                \.limits.connectionsPerAddress,
                1...1_000_000,
                """
                The maximum number of open connections from one client IP address. For IPv6, the
                limit applies to each /64 network, and four times the limit applies to each /48
                network. An authenticated connection counts against its user instead, up to a
                quarter of this number for each user. Except in an office, these connections of one
                address can use at most a quarter of `connections`. A shared address has four times
                this limit, and an office has ten times this limit.
                """
            ),
            .integer(
                "limits.connections_per_trusted_address",
                \.limits.connectionsPerTrustedAddress,
                1...1_000_000,
                """
                The maximum number of open connections from one loopback address or trusted proxy.
                This limit replaces `connections_per_address` for those addresses. Allow at least
                one connection for each online client, because each waiting /sync request occupies
                a connection.
                """
            ),
            .integer(
                "limits.http2_streams",
                \.limits.http2Streams,
                1...10_000,
                "The maximum number of concurrent requests on one HTTP/2 connection."
            ),
            .integer(
                "limits.http2_resets_per_10_seconds",
                \.limits.http2ResetsPer10Seconds,
                1...1_000_000,
                """
                The maximum number of HTTP/2 streams that a client can reset on one connection
                within 10 seconds. The server closes a connection that exceeds the limit. This
                protects against the HTTP/2 Rapid Reset attack.
                """
            ),
            .integer(
                "limits.long_polls_per_device",
                \.limits.longPollsPerDevice,
                1...1_000_000,
                """
                The maximum number of waiting /sync requests (long polls) of one device. When
                another request arrives, the oldest request returns an empty response.
                """
            ),
            .integer(
                "limits.long_polls_per_user",
                \.limits.longPollsPerUser,
                1...1_000_000,
                """
                The maximum number of waiting /sync requests of all devices of one user together.
                When another request arrives, the oldest request returns.
                """
            ),
            .integer(
                "limits.long_poll_timeout_seconds",
                \.limits.longPollSeconds,
                1...3_600,
                """
                The maximum time that a /sync request waits for new events. If a client requests a
                longer timeout, the server uses this value.
                """
            ),
            .integer(
                "limits.page_items",
                \.limits.pageItems,
                10...100_000,
                """
                The maximum number of events or rooms in one page of a paginated response. If a
                client requests more, the server uses this value.
                """
            ),
            .integer(
                "limits.invites_per_create_room",
                \.limits.invitesPerCreateRoom,
                0...1_000_000,
                """
                The maximum number of users that one /createRoom request can invite. With 0, users
                can be invited only after the room has been created.
                """
            ),
            .integer(
                "limits.initial_state_events",
                \.limits.initialStateEvents,
                0...10_000,
                """
                The maximum number of `initial_state` events in one /createRoom request. With 0,
                no such events are allowed.
                """
            ),
            .integer(
                "limits.devices_per_user",
                \.limits.devicesPerUser,
                1...1_000_000,
                """
                The number of devices (logged-in sessions) of one user above which a login logs
                out the least recently used unverified device. Devices that the user has verified
                (cross-signed) are logged out only above about ten times this number.
                """
            ),
            .integer(
                "limits.push_rules_per_user",
                \.limits.pushRulesPerUser,
                10...100_000,
                "The maximum number of push rules (notification rules) that one user can create."
            ),
            .integer(
                "limits.keys_per_key_backup",
                \.limits.keysPerKeyBackup,
                1...10_000_000,
                """
                The maximum number of room keys in a user's key backup. Expect one key per device
                and week in each encrypted room.
                """
            ),
            .integer(
                "limits.filters_per_user",
                \.limits.filtersPerUser,
                1...100_000,
                """
                The maximum number of sync filters that one user can store. The server rejects
                further filters.
                """
            ),
            .integer(
                "limits.rooms_per_user_per_day",
                \.limits.roomsPerUserPerDay,
                0...1_000_000,
                """
                The number of rooms that one user can create per day. 0 does not mean unlimited;
                it prevents users from creating rooms.
                """
            ),
            .integer(
                "limits.invites_per_user_per_day",
                \.limits.invitesPerUserPerDay,
                0...1_000_000,
                """
                The number of room invitations that one user can send per day. 0 does not mean
                unlimited; it prevents users from sending invitations.
                """
            ),
            .integer(
                "limits.written_mebibytes_per_user_per_day",
                \.limits.megabytesPerUserPerDay,
                1...1_000_000,
                """
                The amount of data, as a number of MiB without a unit (at least 1), that one user
                can add to the Raft log per day through messages, keys and other writes. The limit
                prevents one user from filling the disk. Uploaded files have their own quota in
                `media`.
                """
            ),
            .integer(
                "limits.unknown_network_logins_per_user_per_day",
                \.limits.unknownNetworkLoginsPerUserPerDay,
                1...1_000_000,
                """
                The number of failed logins per day for one account, summed over all unknown
                networks. A network is one IPv4 address or one IPv6 /56 prefix. It is unknown
                unless it is one of the last 16 networks from which the account logged in, or one
                of the account's devices was last seen there. The limit protects against
                distributed password guessing. When it is reached, the user can still log in with
                a password from a known network. The same number separately limits wrong codes
                from an authenticator app (TOTP).
                """
            ),
            .integer(
                "limits.push_glob_characters",
                \.limits.pushGlobCharacters,
                16...4_096,
                "The maximum length of a glob pattern in a push rule."
            ),
        ]
    )

    static let rateLimits = Section(
        name: "rate_limits",
        documentation: """
            Request rate limits. Each limit is a token bucket with two settings:
            NAME_per_second is the sustained rate, and NAME_burst is the number of requests
            that are allowed at once after an idle period. A rate can be a fraction: 0.2 means
            one request every 5 seconds. A request that exceeds a limit fails with HTTP 429
            and a Retry-After header.
            Unless stated otherwise, a limit applies to each user, or to each client address
            if the request is not authenticated. In a cluster, the limits for logins
            (including failed logins), registration, room creation and reports apply to all
            nodes together. The other limits apply to each node separately.
            A shared address (see `limits`) or an office has ten times the limits `other` and
            `unknown_token`. An office also has ten times the limits `login_per_address` and
            `registration`. The limits on guessing the password of one account never grow.
            """,
        settings: Configuration.RateLimits.kinds.flatMap { kind in
            rate(kind.name, \.rateLimits[kind.name], kind.documentation)
        }
    )

    private static func rate(
        _ name: String,
        _ field: Setting<Configuration>.Field<Configuration.Rate>,
        _ documentation: String
    ) -> [Setting<Configuration>] {
        [
            Setting(
                path: "rate_limits.\(name)_per_second",
                documentation: documentation
            ) { root, raw throws(SettingProblem) in
                try Setting<Configuration.Rate>.number("", \.perSecond, 0.001...1e9, "")
                    .apply(&root[keyPath: field], raw)
            } show: {
                shortText($0[keyPath: field].perSecond)
            },
            Setting(
                path: "rate_limits.\(name)_burst",
                documentation: "The number of requests allowed at once under `\(name)_per_second`."
            ) { root, raw throws(SettingProblem) in
                try Setting<Configuration.Rate>.integer("", \.burst, 1...1_000_000_000, "")
                    .apply(&root[keyPath: field], raw)
            } show: {
                String($0[keyPath: field].burst)
            },
        ]
    }
}
