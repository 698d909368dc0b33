import Testing

/// The kind and the permitted imports of each module. Update this table together with
/// `Package.swift` and `Specs/Development/Modules.md`.
enum ModuleTable {
    enum Kind {
        /// Deterministic code that uses no clock, threads, waiting, randomness or output.
        case pure
        /// Code that may use threads, files, sockets and clocks.
        case effectful
        /// C or C++ code with a C interface. These tests do not check its sources.
        case foreign
    }

    struct Module: Sendable {
        let path: String
        let kind: Kind
        /// The exact set of Warbler and third-party modules that this module imports.
        let imports: [String]
        /// The toolchain modules that this module may import in addition to `Swift`.
        let system: [String]

        init(_ path: String, _ kind: Kind, _ imports: [String] = [], system: [String]? = nil) {
            self.path = path
            self.kind = kind
            self.imports = imports
            self.system = system ?? (kind == .effectful ? ModuleTable.world : [])
        }

        var name: String { String(path.split(separator: "/").last!) }
        var group: String { String(path.prefix { $0 != "/" }) }
    }

    /// The system modules that effectful code may import.
    static let world = ["Glibc", "Musl", "Darwin", "Dispatch", "Synchronization"]

    static let modules: [Module] = core + system + store + cluster + server + tools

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
        Module("Core/Alerting", .pure, ["Primitives", "MatrixModel", "Homeserver", "Encryption"]),
        Module("Core/Detectors", .pure, ["Primitives", "MatrixModel", "Homeserver"]),
        Module("Core/Sync", .pure, ["Primitives", "MatrixModel", "MatrixRules"]),
        Module("Core/CICU", .foreign),
        Module("Core/CStemmer", .foreign),
        Module("Core/UnicodeText", .pure, ["CICU", "CStemmer"]),
    ]

    private static let system = [
        Module("System/CSemaphore", .foreign),
        Module("System/Platform", .effectful, ["Primitives", "CSemaphore"]),
        Module("System/CLibYAML", .foreign),
        Module("System/Configuration", .effectful, ["Primitives", "Platform", "CLibYAML"]),
        Module("System/AdminProtocol", .effectful, ["MatrixModel"]),
        Module(
            "System/AdminDefinitions",
            .effectful,
            ["AdminProtocol", "Configuration", "Homeserver"]
        ),
        Module("System/CBuildInfo", .foreign),
        Module("System/Observability", .effectful, ["CBuildInfo", "Logging", "Primitives"]),
    ]

    private static let store = [
        // The in-memory implementation uses a lock.
        Module("Store/KeyValue", .pure, ["Primitives"], system: ["Synchronization"]),
        Module("Store/Keyspace", .pure, ["Primitives"]),
        Module("Store/CCipher", .foreign),
        Module("Store/Encryption", .pure, ["Primitives", "CCipher"]),
        Module("Store/MessageLog", .pure, ["Primitives", "KeyValue", "Encryption"]),
        Module("Store/Projections", .pure, ["Primitives", "KeyValue", "Keyspace"]),
        Module(
            "Store/RaftSnapshots",
            .pure,
            ["Primitives", "KeyValue", "Keyspace", "Encryption", "MessageLog", "Projections"]
        ),
        Module("Store/CRocksDB", .foreign),
        Module("Store/RocksKeyValue", .effectful, ["Primitives", "KeyValue", "CRocksDB"]),
        Module("Store/Blobs", .effectful, ["Primitives", "Encryption"]),
        Module(
            "Store/KeyFiles",
            .effectful,
            ["Primitives", "Encryption", "KeyValue", "MessageLog", "CCipher", "Platform"]
        ),
    ]

    private static let cluster = [
        Module(
            "Cluster/Partitions",
            .pure,
            [
                "RaftSnapshots",
                "Primitives", "Raft", "MatrixModel", "Homeserver", "Keyspace", "KeyValue",
                "Encryption", "MessageLog", "Projections",
            ]
        ),
        Module(
            "Cluster/ChangeFeeds",
            .pure,
            ["Primitives", "MatrixModel", "Homeserver", "Keyspace", "Partitions"],
            system: ["Synchronization"]
        ),
        Module(
            "Cluster/MultiRaft",
            .effectful,
            [
                "RaftSnapshots",
                "Primitives", "Raft", "MatrixModel", "Homeserver", "Keyspace", "KeyValue",
                "Encryption", "MessageLog", "Projections", "Partitions", "Platform", "ChangeFeeds",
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
        Module(
            "Server/AuditTrail",
            .effectful,
            [
                "Primitives", "Encryption", "KeyFiles", "AuditLog", "AdminProtocol", "Platform",
                "AdminDefinitions",
            ]
        ),
        Module("Server/CZlib", .foreign),
        Module("Server/CRE2", .foreign),
        Module("Server/CCMark", .foreign),
        Module("Server/CQRCode", .foreign),
        Module(
            "Server/HTTPService",
            .effectful,
            [
                "Primitives", "CZlib", "NIOCore", "NIOPosix", "NIOTLS", "NIOSSL", "NIOHTTP2",
                "NIOHPACK", "Logging",
            ]
        ),
        // The only module that connects to user-supplied hosts.
        Module(
            "Server/Egress",
            .effectful,
            ["Platform", "Primitives", "NIOCore", "NIOPosix", "NIOSSL", "NIOHTTP1"]
        ),
        Module("Server/CFido", .foreign),
        Module(
            "Server/Identity",
            .effectful,
            ["Primitives", "MatrixModel", "Encryption", "Platform", "CFido", "UnicodeText"]
        ),
        Module(
            "Server/Providers",
            .effectful,
            ["Primitives", "MatrixModel", "Encryption", "Egress", "Platform", "CLDAP"]
        ),
        Module("Server/CLDAP", .foreign),
        // Decides what a user may see. It is independent of HTTP so that other nodes can query it.
        Module(
            "Server/Queries",
            .effectful,
            [
                "Primitives", "MatrixModel", "MatrixRules", "Homeserver", "Keyspace", "KeyValue",
                "Encryption", "Projections", "MultiRaft", "Sync", "Platform", "ChangeFeeds",
                "UnicodeText",
            ]
        ),
        Module("Server/CSandbox", .foreign),
        Module(
            "Server/Media",
            .effectful,
            [
                "Primitives", "Encryption", "Blobs", "Partitions", "Platform", "CSandbox",
                "MatrixModel",
            ]
        ),
        Module(
            "Server/URLPreviews",
            .effectful,
            [
                "Primitives", "CICU", "Egress", "Encryption", "MatrixModel", "Media", "Platform",
                "Queries",
            ]
        ),
        Module(
            "Server/GatewayCore",
            .effectful,
            [
                "CRE2",
                "AuditLog", "Blobs", "ChangeFeeds", "Egress",
                "Encryption", "HTTPService", "Homeserver",
                "Identity", "KeyValue", "Keyspace", "MatrixModel", "MatrixRules", "Media",
                "MultiRaft", "Observability", "Partitions", "Platform", "Primitives", "Providers",
                "Queries",
            ]
        ),
        Module(
            "Server/Accounts",
            .effectful,
            [
                "AuditLog", "Encryption", "GatewayCore", "HTTPService", "Homeserver", "Identity",
                "Keyspace", "MatrixModel", "MatrixRules", "Platform", "Primitives", "Providers",
                "Queries", "UnicodeText",
            ]
        ),
        Module(
            "Server/ClientAPI",
            .effectful,
            [
                "AuditLog",
                "URLPreviews",
                "Accounts", "Blobs", "ChangeFeeds", "Egress", "Encryption", "GatewayCore",
                "HTTPService", "Homeserver", "Identity", "Keyspace", "MatrixModel", "MatrixRules",
                "Media", "MultiRaft", "Platform", "Primitives", "Queries", "Sync",
            ]
        ),
        Module(
            "Server/WebUI",
            .effectful,
            [
                "Accounts", "AuditLog", "CQRCode", "Encryption", "GatewayCore", "HTTPService",
                "Homeserver", "Identity", "Keyspace", "MatrixModel", "Platform", "Primitives",
                "Providers", "Queries",
            ]
        ),
        Module(
            "Server/PushDelivery",
            .effectful,
            [
                "Primitives", "MatrixModel", "Homeserver", "Keyspace", "Queries",
                "Egress", "Platform", "ChangeFeeds",
            ]
        ),
        Module(
            "Server/Integrations",
            .effectful,
            [
                "Identity",
                "Accounts", "AuditLog", "CCMark", "ChangeFeeds", "GatewayCore", "Homeserver",
                "Keyspace", "MatrixModel", "MatrixRules", "Observability", "Platform", "Primitives",
                "Queries", "Egress", "Logging",
            ]
        ),
        Module(
            "Server/Webhooks",
            .effectful,
            [
                "AuditLog", "Egress", "Encryption", "GatewayCore", "HTTPService", "Homeserver",
                "Identity", "Integrations", "MatrixModel", "Platform", "Primitives", "Queries",
            ]
        ),
        Module(
            "Server/Assistant",
            .effectful,
            [
                "Accounts", "AuditLog", "Egress", "GatewayCore", "Homeserver",
                "Integrations", "Keyspace", "MatrixModel", "MatrixRules", "Platform", "Primitives",
                "Queries",
            ]
        ),
        Module(
            "Server/MCP",
            .effectful,
            [
                "Accounts", "AuditLog", "GatewayCore", "HTTPService", "Homeserver", "MatrixModel",
                "MatrixRules", "Observability", "Platform", "Primitives", "Queries",
            ]
        ),
        Module(
            "Server/LogFiles",
            .effectful,
            ["Primitives", "KeyValue", "MessageLog", "RocksKeyValue", "MultiRaft", "Platform"]
        ),
        Module(
            "Server/Backups",
            .effectful,
            [
                "RaftSnapshots",
                "Primitives", "Encryption", "KeyFiles", "MessageLog", "AdminProtocol", "Platform",
                "Blobs", "Homeserver", "AuditLog", "Egress", "Keyspace", "MatrixModel",
                "Observability", "Projections", "Crypto",
            ],
            // Crypto's functions take Foundation's `Data`.
            system: world + ["FoundationEssentials"]
        ),
        Module(
            "Server/NodeRuntime",
            .effectful,
            [
                "URLPreviews",
                "RaftSnapshots", "Identity",
                "Primitives", "Accounts", "AdminProtocol", "AuditLog", "AuditTrail", "Backups",
                "Blobs", "ChangeFeeds", "Configuration", "Egress", "Encryption", "GatewayCore",
                "HTTPService", "Homeserver", "KeyFiles", "KeyValue", "Keyspace", "LogFiles",
                "MatrixModel", "Media", "MessageLog", "MultiRaft", "Observability", "Partitions",
                "PeerLinks", "Platform", "Projections", "Providers", "Queries", "RocksKeyValue",
                "AdminDefinitions", "Logging",
            ]
        ),
        Module(
            "Server/BackupService",
            .effectful,
            [
                "RaftSnapshots",
                "Primitives", "AdminProtocol", "AuditLog", "Backups", "Blobs", "Configuration",
                "Encryption", "Homeserver", "KeyFiles", "KeyValue", "Keyspace", "MatrixModel",
                "MessageLog", "MultiRaft", "NodeRuntime", "Observability", "Partitions", "Platform",
                "Projections", "Queries", "RocksKeyValue", "AdminDefinitions", "Logging",
            ]
        ),
        Module(
            "Server/Doctor",
            .effectful,
            [
                "Primitives", "Platform", "Configuration", "AdminProtocol", "AdminDefinitions",
                "NIOSSL",
            ]
        ),
        Module(
            "Server/AlertService",
            .effectful,
            [
                "Primitives", "Accounts", "AdminDefinitions", "AdminProtocol", "Alerting",
                "Configuration", "Egress", "GatewayCore", "Homeserver", "KeyFiles", "MatrixModel",
                "MultiRaft", "NodeRuntime", "Observability", "Partitions", "Platform", "Queries",
                "Logging",
            ]
        ),
        Module(
            "Server/DetectionService",
            .effectful,
            [
                "AuditLog", "Configuration", "Detectors", "GatewayCore", "HTTPService",
                "Homeserver", "Identity", "Keyspace", "MatrixModel", "NodeRuntime", "Observability",
                "Partitions", "Primitives", "Queries", "Logging",
            ]
        ),
        Module(
            "Server/AdminAPI",
            .effectful,
            [
                "AlertService", "Logging", "Alerting",
                "Integrations", "Webhooks", "Assistant", "MatrixRules", "Egress",
                "Primitives", "Accounts", "AdminProtocol", "AuditLog", "AuditTrail", "Blobs",
                "BackupService", "Backups", "Configuration", "Doctor", "Encryption", "GatewayCore",
                "HTTPService", "Homeserver", "Identity", "KeyFiles", "KeyValue", "Keyspace",
                "LogFiles", "MatrixModel", "Media", "MessageLog", "MultiRaft", "NodeRuntime",
                "Observability", "Partitions", "PeerLinks", "Platform", "Projections", "Providers",
                "Queries", "RocksKeyValue", "AdminDefinitions",
            ]
        ),
        Module(
            "Server/Console",
            .effectful,
            [
                "Accounts", "AdminAPI", "AdminDefinitions", "AdminProtocol", "GatewayCore",
                "HTTPService", "Homeserver", "Identity", "MatrixModel", "NodeRuntime", "Platform",
                "Primitives", "WebUI",
            ]
        ),
        Module(
            "Server/WarblerServer",
            .effectful,
            [
                "URLPreviews",
                "AlertService",
                "Integrations", "Webhooks", "Assistant", "MCP",
                "Primitives", "MatrixModel", "Homeserver", "Keyspace", "KeyValue", "Encryption",
                "KeyFiles", "Projections", "RocksKeyValue", "Partitions", "MultiRaft",
                "Configuration", "AdminProtocol", "Observability", "HTTPService", "Identity",
                "Queries", "GatewayCore", "Accounts", "ClientAPI", "WebUI", "Platform", "Blobs",
                "Console",
                "Media", "Egress", "PushDelivery", "Providers", "AdminAPI", "BackupService",
                "ChangeFeeds", "NodeRuntime", "DetectionService", "ArgumentParser", "Logging",
            ]
        ),
    ]

    private static let tools = [
        Module(
            "Tools/WarblerCLI",
            .effectful,
            [
                "AuditLog", "AuditTrail", "AdminProtocol", "Backups", "Configuration", "Doctor",
                "Encryption",
                "KeyFiles", "Observability", "Primitives", "Platform", "Egress", "AdminDefinitions",
                "ArgumentParser",
            ]
        ),
        // The simulator runs effectful modules but must stay pure: the seed determines every run.
        Module(
            "Tools/Simulator",
            .pure,
            [
                "RaftSnapshots",
                "Primitives", "Raft", "MatrixModel", "Homeserver", "Keyspace", "KeyValue",
                "Encryption", "MessageLog", "Projections", "Partitions", "MultiRaft", "Identity",
                "Queries", "AuditLog", "ChangeFeeds",
            ],
            system: ["Synchronization"]
        ),
        Module(
            "Tools/DetectionSimulator",
            .pure,
            ["Primitives", "MatrixModel", "Homeserver", "Detectors"]
        ),
        Module(
            "Tools/WarblerSim",
            .effectful,
            ["Simulator", "DetectionSimulator", "ArgumentParser"]
        ),
    ]
}

extension ModuleTable.Module: CustomTestStringConvertible {
    var testDescription: String { path }
}
