/// The schema of the data, key, partition, media and storage settings.
extension ConfigurationSchema {
    static let data = Section(
        name: "data",
        documentation: "The location of this node's data. The data is always encrypted at rest.",
        settings: [
            .text(
                "data.directory",
                \.data.directory,
                "The data directory, which contains the databases and the uploaded media."
            )
        ]
    )

    static let keys = Section(
        name: "keys",
        documentation: """
            Encryption at rest. The root key is a 32-byte key that protects all other keys of
            this node. Keep a copy of the root key in a safe place on another machine. If you
            lose the root key, the data directory cannot be decrypted.
            """,
        settings: [
            .choice(
                "keys.provider",
                \.keys.provider,
                """
                The source of the root key. The source must supply 64 hexadecimal digits, base64
                or 32 raw bytes.
                  file: The file in `path`.
                  exec: The standard output of `command`, such as a secret manager's client.
                  env: The environment variable named in `variable`.
                """
            ),
            .text(
                "keys.path",
                \.keys.path,
                """
                The root key file, if `provider` is file. The file must have mode 0600, or mode
                0640 with the owner root and a group of the server. `warbler setup` creates the
                file for a new server, but warblerd does not. To create a key yourself, run
                `openssl rand -hex 32`.
                """
            ),
            .texts(
                "keys.command",
                \.keys.command,
                """
                The program that prints the root key, followed by its arguments, if `provider` is
                exec. The server runs the program directly, without a shell. The program receives
                no environment variables except a standard PATH, and must finish within 10
                seconds.
                """
            ),
            .text(
                "keys.variable",
                \.keys.variable,
                """
                The name of the environment variable that contains the root key, if `provider` is
                env.
                """
            ),
            .flag(
                "keys.require_separate_root_key",
                \.keys.requireSeparateRootKey,
                """
                With true, the node refuses to start (E-KEY-SAME-FILESYSTEM) if the root key file
                is on the same file system as the data directory. In that case, a stolen disk
                would contain both the data and its key. With false, the server only logs a
                warning.
                """
            ),
            .integer(
                "keys.rotation_days",
                \.keys.rotationDays,
                1...365,
                """
                The interval at which the node automatically creates a new data key for file
                encryption. Rotation requires no restart and does not change the root key. The
                value must be from 1 to 365. Rotation cannot be disabled.
                """
            ),
        ]
    )

    static let partitions = Section(
        name: "partitions",
        documentation: """
            Users and rooms are distributed across partitions (shards). Each partition has its
            own ordered log and, in a cluster, its own leader.
            """,
        settings: [
            .integer(
                "partitions.count",
                \.partitions.count,
                1...4_095,
                """
                The number of partitions for users and rooms, from 1 to 4095. Keep the default
                unless a benchmark of your workload shows a benefit. More partitions add no
                storage capacity, because every node stores every partition. You cannot change the
                number after the data directory has been created. Half of the partitions are
                reserved for the data of regions, and stay empty in a cluster without regions.
                """
            )
        ]
    )

    static let media = Section(
        name: "media",
        documentation:
            "Uploaded files (the Matrix content repository). Nodes or a media store keep them.",
        settings: [
            .bytes(
                "media.max_upload_bytes",
                \.media.uploadBytes,
                1 << 20...1 << 40,
                """
                The maximum size of one uploaded file. A larger upload fails with HTTP 413
                (M_TOO_LARGE).
                """
            ),
            .bytes(
                "media.max_bytes_per_user",
                \.media.bytesPerUser,
                1 << 20...1 << 50,
                """
                The storage quota of each user. The quota also limits the number of files: one
                file for each 64 KiB of quota, but at least 100 files. An upload that exceeds the
                quota fails with HTTP 403 (M_USER_LIMIT_EXCEEDED).
                """
            ),
            .bytes(
                "media.max_total_bytes",
                \.media.bytes,
                1 << 20...1 << 60,
                """
                The maximum total size of the files of all users. When this limit is reached,
                uploads fail with HTTP 503. They also fail while the free space is below a tenth of
                the disk, or below twice `storage.reserve_low_bytes`, unless that setting is 0.
                """
            ),
            .integer(
                "media.retention_days",
                \.media.keepDays,
                0...36_500,
                """
                The age at which uploaded files are deleted. With 0, files are kept indefinitely.
                The current avatars of users and rooms are never deleted. All other files are
                deleted even if messages still refer to them, including files in encrypted rooms.
                """
            ),
            .flag(
                "media.url_previews",
                \.media.hasURLPreviews,
                """
                Enables previews of links. The server then fetches public web pages at the request
                of users, so it learns those URLs, and the websites learn the server's address.
                The node does not start without `xmllint` and a working sandbox. See
                `warbler guide Clients#enable-url-previews`.
                """
            ),
            .text(
                "media.url_preview_accept_language",
                \.media.previewLanguages,
                """
                The Accept-Language header with which pages are requested for previews, for example
                "de, en;q=0.5". It applies to all users.
                """
            ) { text throws(SettingProblem) in
                guard text.utf8.count <= 255,
                    text.allSatisfy({
                        $0.isASCII && ($0.isLetter || $0.isNumber) || "-*,;=. ".contains($0)
                    })
                else {
                    throw SettingProblem(message: "must list language tags, as in \"de, en;q=0.5\"")
                }
            },
            .ranges(
                "media.url_preview_blocked_networks",
                \.media.previewBlockedNetworks,
                """
                Public IP addresses or CIDR ranges that URL previews never contact. List those of
                your own networks, such as your IPv6 prefix. Private and reserved addresses are
                always blocked.
                """
            ),
        ]
    )

    static let storage = Section(
        name: "storage",
        documentation: "Memory use of the databases, and protection against a full disk.",
        settings: [
            .optionalBytes(
                "storage.cache_budget_bytes",
                \.storage.cacheBudgetBytes,
                1 << 20...1 << 40,
                """
                The memory budget for the caches of database blocks, messages, rooms, accounts and
                unread counts. The caches use this memory only as they fill. With null, the budget
                is three eighths of the memory of the machine or container, and at most 1 GiB
                (`warbler guide Install#resources-threads-caches-and-connections`).
                """
            ),
            .optionalBytes(
                "storage.cache_bytes",
                \.storage.cacheBytes,
                1 << 20...1 << 40,
                """
                The size of the cache for database blocks that were read from disk. With null, this
                cache receives its share of `cache_budget_bytes`.
                """
            ),
            .bytes(
                "storage.log_write_buffer_bytes",
                \.storage.logWriteBufferBytes,
                1 << 20...1 << 34,
                """
                The maximum size of the in-memory write buffer of the database that stores the Raft
                log. A full buffer is written to a database file. The size does not affect
                durability.
                """
            ),
            .bytes(
                "storage.state_write_buffer_bytes",
                \.storage.stateWriteBufferBytes,
                1 << 20...1 << 34,
                """
                The maximum size of the in-memory write buffer of the state store, which contains
                the current state that is derived from the Raft log. The size does not affect
                durability.
                """
            ),
            .bytes(
                "storage.reserve_low_bytes",
                \.storage.reserveLowBytes,
                0...1 << 44,
                """
                When the file system of the data directory has less free space than this, the node
                rejects most writes with HTTP 503. Reads continue to work, and so do writes that
                remove content or revoke access, such as redactions and logouts. Writes resume
                automatically when the free space is 20% above this value. To disable this
                threshold, set both this setting and `reserve_critical_bytes` to 0.
                """
            ),
            .bytes(
                "storage.reserve_critical_bytes",
                \.storage.reserveCriticalBytes,
                0...1 << 44,
                """
                When less space than this is free, the node also rejects most of the writes that
                `reserve_low_bytes` still allows, including redactions and logouts. Administrators
                can still sign in, add nodes, shorten retention and delete media. The value must not exceed
                `reserve_low_bytes`. 0 disables this threshold.
                """
            ),
        ]
    )
}
