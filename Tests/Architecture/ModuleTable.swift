import Testing

/// The kind and the permitted imports of each module. Update this table together with
/// `Package.swift` and `Specs/Development/Modules.md`.
enum ModuleTable {
    enum Kind {
        /// Deterministic code that uses no clock, threads, waiting, randomness or output.
        case pure
        /// Threads, files, sockets and clocks live here.
        case effectful
        /// C or C++ behind a C face; not read by this test.
        case foreign
    }

    struct Module: Sendable {
        let path: String
        let kind: Kind
        /// Every module of ours and of a package that it imports, and no other.
        let imports: [String]
        /// What it takes from the toolchain beside `Swift`.
        let system: [String]

        init(_ path: String, _ kind: Kind, _ imports: [String] = [], system: [String]? = nil) {
            self.path = path
            self.kind = kind
            self.imports = imports
            self.system = system ?? (kind == .effectful ? ModuleTable.world : [])
        }

        var name: String { String(path.split(separator: "/").last!) }
    }

    /// What effectful code may take from the system.
    static let world = ["Glibc", "Musl", "Darwin", "Dispatch", "Synchronization"]

    static let modules: [Module] = core + store + cluster + server + tools

    private static let core = [
        Module("Core/Primitives", .pure),
        Module("Core/Raft", .pure, ["Primitives"]),
        Module("Core/MatrixModel", .pure, ["Primitives", "Crypto"]),
        Module("Core/MatrixRules", .pure, ["MatrixModel", "Primitives"]),
        Module(
            "Core/Homeserver",
            .pure,
            [
                "Primitives", "MatrixModel", "MatrixRules", "KeyValue", "Keyspace", "Encryption",
                "Projections", "AuditLog",
            ]
        ),
        Module("Core/AuditLog", .pure, ["Primitives", "MatrixModel", "Encryption"]),
        Module("Core/Sync", .pure, ["Primitives", "MatrixModel", "MatrixRules"]),
    ]

    private static let store = [
        // The twin in memory has a lock.
        Module("Store/KeyValue", .pure, ["Primitives"], system: ["Synchronization"]),
        Module("Store/Keyspace", .pure, ["Primitives"]),
        Module("Store/CCipher", .foreign),
        Module("Store/Encryption", .pure, ["Primitives", "CCipher"]),
        Module("Store/MessageLog", .pure, ["Primitives", "KeyValue", "Encryption"]),
        Module("Store/Projections", .pure, ["Primitives", "KeyValue", "Keyspace"]),
        Module("Store/CRocksDB", .foreign),
        Module("Store/RocksKeyValue", .effectful, ["Primitives", "KeyValue", "CRocksDB"]),
        Module("Store/Blobs", .effectful, ["Primitives", "Encryption"]),
        Module(
            "Store/KeyFiles",
            .effectful,
            ["Encryption", "KeyValue", "MessageLog", "CCipher", "Threads"]
        ),
    ]

    private static let cluster = [
        Module("Cluster/CSemaphore", .foreign),
        Module("Cluster/Threads", .effectful, ["Primitives", "CSemaphore"]),
        Module(
            "Cluster/Partitions",
            .pure,
            [
                "Primitives", "Raft", "MatrixModel", "Homeserver", "Keyspace", "KeyValue",
                "Encryption", "MessageLog", "Projections",
            ]
        ),
        Module(
            "Cluster/MultiRaft",
            .effectful,
            [
                "Primitives", "Raft", "MatrixModel", "Homeserver", "Keyspace", "KeyValue",
                "Encryption", "MessageLog", "Projections", "Partitions", "Threads",
            ]
        ),
        Module("Cluster/CLZ4", .foreign),
        Module(
            "Cluster/PeerLinks",
            .effectful,
            [
                "Primitives", "Raft", "Encryption", "Partitions", "CLZ4", "Crypto", "NIOCore",
                "NIOPosix", "NIOTLS", "NIOSSL",
            ]
        ),
    ]

    private static let server = [
        Module("Server/Configuration", .effectful, ["Yams"]),
        Module("Server/AdminProtocol", .effectful, ["Primitives"]),
        Module(
            "Server/AuditTrail",
            .effectful,
            [
                "Primitives", "MatrixModel", "Encryption", "KeyFiles", "AuditLog", "AdminProtocol",
                "Threads",
            ]
        ),
        Module("Server/CBuildInfo", .foreign),
        Module("Server/Observability", .effectful, ["CBuildInfo", "Logging"]),
        Module("Server/CZlib", .foreign),
        Module("Server/CQRCode", .foreign),
        Module(
            "Server/HTTPService",
            .effectful,
            [
                "Primitives", "CZlib", "NIOCore", "NIOPosix", "NIOTLS", "NIOSSL", "NIOHTTP2",
                "NIOHPACK", "Logging",
            ]
        ),
        // The one way out to machines that users name.
        Module(
            "Server/Egress",
            .effectful,
            ["Threads", "Primitives", "NIOCore", "NIOPosix", "NIOSSL", "NIOHTTP1"]
        ),
        Module("Server/CFido", .foreign),
        Module(
            "Server/Identity",
            .effectful,
            ["Primitives", "MatrixModel", "Encryption", "Threads", "CFido"]
        ),
        Module(
            "Server/Providers",
            .effectful,
            ["Primitives", "MatrixModel", "Encryption", "Egress", "Threads", "CLDAP"]
        ),
        Module("Server/CLDAP", .foreign),
        // What a user may see is decided here: another node will ask for it without HTTP.
        Module(
            "Server/Reading",
            .effectful,
            [
                "Primitives", "MatrixModel", "MatrixRules", "Homeserver", "Keyspace", "KeyValue",
                "Encryption", "Projections", "MultiRaft", "Sync", "Threads",
            ]
        ),
        Module("Server/CSandbox", .foreign),
        Module(
            "Server/Media",
            .effectful,
            [
                "Primitives", "Encryption", "Blobs", "Partitions", "Threads", "CSandbox",
                "MatrixModel",
            ]
        ),
        Module(
            "Server/Gateway",
            .effectful,
            [
                "Primitives", "MatrixModel", "MatrixRules", "Homeserver", "Keyspace", "KeyValue",
                "Encryption", "Partitions", "MultiRaft", "Sync", "HTTPService",
                "Identity", "Reading", "Threads", "Blobs", "Media", "Egress", "CQRCode",
                "Providers", "AuditLog",
            ]
        ),
        Module(
            "Server/Pushing",
            .effectful,
            [
                "Primitives", "MatrixModel", "Homeserver", "Keyspace", "MultiRaft", "Reading",
                "Egress", "Threads",
            ]
        ),
        Module(
            "Server/LogFiles",
            .effectful,
            ["Primitives", "KeyValue", "MessageLog", "RocksKeyValue", "MultiRaft", "Threads"]
        ),
        Module(
            "Server/Backups",
            .effectful,
            [
                "Primitives", "Encryption", "KeyFiles", "MessageLog", "AdminProtocol", "Threads",
                "Blobs", "Homeserver", "AuditLog", "Crypto",
            ],
            // Crypto's functions take its `Data`.
            system: world + ["FoundationEssentials"]
        ),
        Module(
            "Server/WarblerServer",
            .effectful,
            [
                "Primitives", "MatrixModel", "Homeserver", "Keyspace", "KeyValue", "Encryption",
                "KeyFiles", "MessageLog", "Projections", "RocksKeyValue", "Partitions",
                "MultiRaft", "PeerLinks", "LogFiles", "Backups", "Configuration", "AdminProtocol",
                "AuditLog", "AuditTrail",
                "Observability", "HTTPService", "Identity", "Reading", "Gateway", "Threads",
                "Blobs", "Media", "Egress", "Pushing", "Providers", "ArgumentParser",
                "Logging",
            ]
        ),
    ]

    private static let tools = [
        Module(
            "Tools/WarblerCLI",
            .effectful,
            [
                "AuditLog", "AuditTrail",
                "AdminProtocol", "Backups", "Configuration", "Encryption", "KeyFiles",
                "Observability", "Primitives", "Threads", "Egress", "ArgumentParser",
            ]
        ),
        // Effectful modules run in it, and it must not do what they do: a seed decides everything.
        Module(
            "Tools/Simulator",
            .pure,
            [
                "Primitives", "Raft", "MatrixModel", "Homeserver", "Keyspace", "KeyValue",
                "Encryption", "MessageLog", "Projections", "Partitions", "MultiRaft", "Identity",
                "Reading", "AuditLog",
            ],
            system: ["Synchronization"]
        ),
        Module("Tools/WarblerSim", .effectful, ["Simulator", "ArgumentParser"]),
    ]
}

extension ModuleTable.Module: CustomTestStringConvertible {
    var testDescription: String { path }
}
