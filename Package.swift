// swift-tools-version: 6.2

import PackageDescription

/// The release variant that `Deploy/build` selects. A plain `swift build` selects none.
///
/// A variant changes only the flags of Warbler's own targets, so all variants share the compiled
/// dependencies.
let variant = Context.environment["WARBLER_BUILD"]

let (compilerFlags, linkerFlags): ([String], [String]) =
    switch variant {
    // The shipping build contains the Swift runtime, and line numbers for crash reports.
    case "server": (["-static-stdlib", "-Xfrontend", "-gline-tables-only"], ["-static-stdlib"])
    // The test build has assertions, the inactive bugs that the simulator must find, and the
    // feature level of an imaginary next release.
    case "test": (["-assert-config", "Debug", "-DPLANTED_BUGS", "-DTEST_FEATURE_LEVEL"], [])
    case "fuzz":
        (["-assert-config", "Debug", "-sanitize=fuzzer,address"], ["-sanitize=fuzzer,address"])
    default: ([], [])
    }

/// The settings of every Swift target in this package.
let settings: [SwiftSetting] = [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
    .enableUpcomingFeature("InferIsolatedConformances"),
    .treatAllWarnings(as: .error),
    .unsafeFlags(compilerFlags),
]

/// A pure module, which uses no I/O, clock, randomness or `await`. See `Specs/Development/Modules.md`.
func pure(_ name: String, in group: String, _ dependencies: [Target.Dependency] = []) -> Target {
    .target(
        name: name,
        dependencies: dependencies,
        path: "Sources/\(group)/\(name)",
        swiftSettings: settings
    )
}

/// An effectful module, which may use threads, files, sockets and clocks.
func effectful(_ name: String, in group: String, _ dependencies: [Target.Dependency] = []) -> Target
{
    pure(name, in: group, dependencies)
}

func tests(
    _ name: String,
    at path: String,
    _ dependencies: [Target.Dependency],
    excluding: [String] = []
) -> Target {
    .testTarget(
        name: name,
        dependencies: dependencies + ["CTestParallelism"],
        path: "Tests/\(path)",
        exclude: excluding,
        // Optimizing the tests takes longer than running them unoptimized.
        swiftSettings: settings + [.unsafeFlags(["-Onone"])]
    )
}

let crypto = Target.Dependency.product(name: "Crypto", package: "swift-crypto")
let logging = Target.Dependency.product(name: "Logging", package: "swift-log")
let arguments = Target.Dependency.product(
    name: "ArgumentParser",
    package: "swift-argument-parser"
)
let tls = Target.Dependency.product(name: "NIOSSL", package: "swift-nio-ssl")
let sockets: [Target.Dependency] = [
    .product(name: "NIOCore", package: "swift-nio"),
    .product(name: "NIOPosix", package: "swift-nio"),
    .product(name: "NIOTLS", package: "swift-nio"),
    .product(name: "NIOSSL", package: "swift-nio-ssl"),
]
/// Dependencies for outbound HTTP requests.
let outgoing: [Target.Dependency] = [
    .product(name: "NIOCore", package: "swift-nio"),
    .product(name: "NIOPosix", package: "swift-nio"),
    .product(name: "NIOHTTP1", package: "swift-nio"),
    .product(name: "NIOSSL", package: "swift-nio-ssl"),
]
let nio: [Target.Dependency] =
    sockets + [
        .product(name: "NIOHTTP2", package: "swift-nio-http2"),
        .product(name: "NIOHPACK", package: "swift-nio-http2"),
    ]

let package = Package(
    name: "warbler",
    platforms: [.macOS(.v15)],
    products: [
        .executable(name: "warblerd", targets: ["warblerd"]),
        .executable(name: "warbler", targets: ["warbler"]),
        .executable(name: "warbler-sim", targets: ["warbler-sim"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-nio.git", exact: "2.101.2"),
        .package(url: "https://github.com/apple/swift-nio-ssl.git", exact: "2.37.6"),
        .package(url: "https://github.com/apple/swift-nio-http2.git", exact: "1.46.0"),
        .package(url: "https://github.com/apple/swift-crypto.git", exact: "4.5.2"),
        .package(url: "https://github.com/apple/swift-log.git", exact: "1.16.2"),
        .package(url: "https://github.com/apple/swift-argument-parser.git", exact: "1.8.2"),
    ],
    targets: [
        // MARK: Core
        pure("Primitives", in: "Core"),
        pure("Raft", in: "Core", ["Primitives"]),
        pure("MatrixModel", in: "Core", ["Primitives", crypto]),
        pure("MatrixRules", in: "Core", ["Primitives", "MatrixModel"]),
        pure(
            "Homeserver",
            in: "Core",
            [
                "Primitives", "MatrixModel", "MatrixRules", "KeyValue", "Keyspace", "Encryption",
                "Projections", "AuditLog",
            ]
        ),
        pure("AuditLog", in: "Core", ["Primitives", "MatrixModel", "Encryption"]),
        pure("Alerting", in: "Core", ["Primitives", "MatrixModel", "Homeserver", "Encryption"]),
        pure("Detectors", in: "Core", ["Primitives", "MatrixModel", "Homeserver"]),
        pure("Sync", in: "Core", ["Primitives", "MatrixModel", "MatrixRules"]),
        .target(
            name: "CICU",
            path: "Sources/Core/CICU",
            linkerSettings: [.linkedLibrary("icuuc"), .linkedLibrary("icui18n")]
        ),
        .target(
            name: "CStemmer",
            path: "Sources/Core/CStemmer",
            linkerSettings: [.linkedLibrary("stemmer")]
        ),
        pure("UnicodeText", in: "Core", ["CICU", "CStemmer"]),

        // MARK: System
        .target(name: "CSemaphore", path: "Sources/System/CSemaphore"),
        effectful("Platform", in: "System", ["Primitives", "CSemaphore"]),
        .target(
            name: "CLibYAML",
            path: "Sources/System/CLibYAML",
            linkerSettings: [.linkedLibrary("yaml")]
        ),
        effectful("Configuration", in: "System", ["Primitives", "Platform", "CLibYAML"]),
        effectful("AdminProtocol", in: "System", ["MatrixModel"]),
        effectful(
            "AdminDefinitions",
            in: "System",
            ["AdminProtocol", "Configuration", "Homeserver"]
        ),
        .target(name: "CBuildInfo", path: "Sources/System/CBuildInfo"),
        effectful("Observability", in: "System", ["CBuildInfo", "Primitives", logging]),

        // MARK: Store
        pure("KeyValue", in: "Store", ["Primitives"]),
        pure("Keyspace", in: "Store", ["Primitives"]),
        .target(
            name: "CCipher",
            path: "Sources/Store/CCipher",
            linkerSettings: [.linkedLibrary("crypto"), .linkedLibrary("argon2")]
        ),
        pure("Encryption", in: "Store", ["Primitives", "CCipher"]),
        pure("MessageLog", in: "Store", ["Primitives", "KeyValue", "Encryption"]),
        pure("Projections", in: "Store", ["Primitives", "KeyValue", "Keyspace"]),
        pure(
            "RaftSnapshots",
            in: "Store",
            ["Primitives", "KeyValue", "Keyspace", "Encryption", "MessageLog", "Projections"]
        ),
        .target(
            name: "CRocksDB",
            path: "Sources/Store/CRocksDB",
            linkerSettings: [.linkedLibrary("rocksdb"), .linkedLibrary("crypto")]
        ),
        effectful("RocksKeyValue", in: "Store", ["Primitives", "KeyValue", "CRocksDB"]),
        effectful("Blobs", in: "Store", ["Primitives", "Encryption"]),
        effectful(
            "KeyFiles",
            in: "Store",
            ["Primitives", "Encryption", "KeyValue", "MessageLog", "CCipher", "Platform"]
        ),

        // MARK: Cluster
        pure(
            "Partitions",
            in: "Cluster",
            [
                "RaftSnapshots",
                "Primitives", "Raft", "MatrixModel", "Homeserver", "Keyspace", "KeyValue",
                "Encryption", "MessageLog", "Projections",
            ]
        ),
        pure(
            "ChangeFeeds",
            in: "Cluster",
            ["Primitives", "MatrixModel", "Homeserver", "Keyspace", "Partitions"]
        ),
        effectful(
            "MultiRaft",
            in: "Cluster",
            [
                "RaftSnapshots",
                "Primitives", "Raft", "MatrixModel", "Homeserver", "Keyspace", "KeyValue",
                "Encryption", "MessageLog", "Projections", "Partitions", "Platform", "ChangeFeeds",
            ]
        ),
        .target(
            name: "CLZ4",
            path: "Sources/Cluster/CLZ4",
            linkerSettings: [.linkedLibrary("lz4")]
        ),
        effectful(
            "PeerLinks",
            in: "Cluster",
            ["Primitives", "Raft", "Encryption", "Partitions", "CLZ4", crypto] + sockets
        ),

        // MARK: Server
        effectful(
            "AuditTrail",
            in: "Server",
            [
                "Primitives", "Encryption", "KeyFiles", "AuditLog", "AdminProtocol", "Platform",
                "AdminDefinitions",
            ]
        ),
        .target(
            name: "CZlib",
            path: "Sources/Server/CZlib",
            linkerSettings: [.linkedLibrary("z")]
        ),
        .target(
            name: "CRE2",
            path: "Sources/Server/CRE2",
            linkerSettings: [.linkedLibrary("re2")]
        ),
        .target(
            name: "CCMark",
            path: "Sources/Server/CCMark",
            linkerSettings: [.linkedLibrary("cmark")]
        ),
        .target(
            name: "CQRCode",
            path: "Sources/Server/CQRCode",
            linkerSettings: [.linkedLibrary("qrencode")]
        ),
        effectful("HTTPService", in: "Server", ["Primitives", "CZlib", logging] + nio),
        effectful("Egress", in: "Server", ["Platform", "Primitives"] + outgoing),
        .target(
            name: "CFido",
            path: "Sources/Server/CFido",
            linkerSettings: [.linkedLibrary("fido2"), .linkedLibrary("crypto")]
        ),
        effectful(
            "Identity",
            in: "Server",
            ["Primitives", "MatrixModel", "Encryption", "Platform", "CFido", "UnicodeText"]
        ),
        effectful(
            "Providers",
            in: "Server",
            ["Primitives", "MatrixModel", "Encryption", "Egress", "Platform", "CLDAP"]
        ),
        .target(
            name: "CLDAP",
            path: "Sources/Server/CLDAP",
            linkerSettings: [.linkedLibrary("ldap"), .linkedLibrary("lber")]
        ),
        effectful(
            "Queries",
            in: "Server",
            [
                "Primitives", "MatrixModel", "MatrixRules", "Homeserver", "Keyspace", "KeyValue",
                "Encryption", "Projections", "MultiRaft", "Sync", "Platform", "ChangeFeeds",
                "UnicodeText",
            ]
        ),
        .target(
            name: "CSandbox",
            path: "Sources/Server/CSandbox",
            linkerSettings: [.linkedLibrary("seccomp")]
        ),
        effectful(
            "Media",
            in: "Server",
            [
                "Primitives", "Encryption", "Blobs", "Partitions", "Platform", "CSandbox",
                "MatrixModel",
            ]
        ),
        effectful(
            "URLPreviews",
            in: "Server",
            [
                "Primitives", "CICU", "Egress", "Encryption", "MatrixModel", "Media", "Platform",
                "Queries",
            ]
        ),
        effectful(
            "GatewayCore",
            in: "Server",
            [
                "CRE2",
                "AuditLog", "Blobs", "ChangeFeeds", "Egress",
                "Encryption", "HTTPService", "Homeserver",
                "Identity", "KeyValue", "Keyspace", "MatrixModel", "MatrixRules", "Media",
                "MultiRaft", "Observability", "Partitions", "Platform", "Primitives", "Providers",
                "Queries",
            ]
        ),
        effectful(
            "Accounts",
            in: "Server",
            [
                "AuditLog", "Encryption", "GatewayCore", "HTTPService", "Homeserver", "Identity",
                "Keyspace", "MatrixModel", "MatrixRules", "Platform", "Primitives", "Providers",
                "Queries", "UnicodeText",
            ]
        ),
        effectful(
            "ClientAPI",
            in: "Server",
            [
                "AuditLog",
                "URLPreviews",
                "Accounts", "Blobs", "ChangeFeeds", "Egress", "Encryption", "GatewayCore",
                "HTTPService", "Homeserver", "Identity", "Keyspace", "MatrixModel", "MatrixRules",
                "Media", "MultiRaft", "Platform", "Primitives", "Queries", "Sync",
            ]
        ),
        effectful(
            "WebUI",
            in: "Server",
            [
                "Accounts", "AuditLog", "CQRCode", "Encryption", "GatewayCore", "HTTPService",
                "Homeserver", "Identity", "Keyspace", "MatrixModel", "Platform", "Primitives",
                "Providers", "Queries",
            ]
        ),
        effectful(
            "PushDelivery",
            in: "Server",
            [
                "Primitives", "MatrixModel", "Homeserver", "Keyspace", "Queries",
                "Egress", "Platform", "ChangeFeeds",
            ]
        ),
        effectful(
            "Integrations",
            in: "Server",
            [
                "Identity",
                "Accounts", "AuditLog", "CCMark", "ChangeFeeds", "GatewayCore", "Homeserver",
                "Keyspace", "MatrixModel", "MatrixRules", "Observability", "Platform", "Primitives",
                "Queries", "Egress", logging,
            ]
        ),
        effectful(
            "Webhooks",
            in: "Server",
            [
                "AuditLog", "Egress", "Encryption", "GatewayCore", "HTTPService", "Homeserver",
                "Identity", "Integrations", "MatrixModel", "Platform", "Primitives", "Queries",
            ]
        ),
        effectful(
            "Assistant",
            in: "Server",
            [
                "Accounts", "AuditLog", "Egress", "GatewayCore", "Homeserver",
                "Integrations", "Keyspace", "MatrixModel", "MatrixRules", "Platform", "Primitives",
                "Queries",
            ]
        ),
        effectful(
            "MCP",
            in: "Server",
            [
                "Accounts", "AuditLog", "GatewayCore", "HTTPService", "Homeserver", "MatrixModel",
                "MatrixRules", "Observability", "Platform", "Primitives", "Queries",
            ]
        ),
        effectful(
            "LogFiles",
            in: "Server",
            ["Primitives", "KeyValue", "MessageLog", "RocksKeyValue", "MultiRaft", "Platform"]
        ),
        effectful(
            "Backups",
            in: "Server",
            [
                "RaftSnapshots",
                "Primitives", "Encryption", "KeyFiles", "MessageLog", "AdminProtocol", "Platform",
                "Blobs", "Homeserver", "AuditLog", "Egress", "Keyspace", "MatrixModel",
                "Observability", "Projections", crypto,
            ]
        ),
        effectful(
            "NodeRuntime",
            in: "Server",
            [
                "URLPreviews",
                "RaftSnapshots", "Identity",
                "Primitives", "Accounts", "AdminProtocol", "AuditLog", "AuditTrail", "Backups",
                "Blobs", "ChangeFeeds", "Configuration", "Egress", "Encryption", "GatewayCore",
                "HTTPService", "Homeserver", "KeyFiles", "KeyValue", "Keyspace", "LogFiles",
                "MatrixModel", "Media", "MessageLog", "MultiRaft", "Observability", "Partitions",
                "PeerLinks", "Platform", "Projections", "Providers", "Queries", "RocksKeyValue",
                "AdminDefinitions", logging,
            ]
        ),
        effectful(
            "BackupService",
            in: "Server",
            [
                "RaftSnapshots",
                "Primitives", "AdminProtocol", "AuditLog", "Backups", "Blobs", "Configuration",
                "Encryption", "Homeserver", "KeyFiles", "KeyValue", "Keyspace", "MatrixModel",
                "MessageLog", "MultiRaft", "NodeRuntime", "Observability", "Partitions", "Platform",
                "Projections", "Queries", "RocksKeyValue", "AdminDefinitions", logging,
            ]
        ),
        effectful(
            "Doctor",
            in: "Server",
            ["Primitives", "Platform", "Configuration", "AdminProtocol", "AdminDefinitions", tls]
        ),
        effectful(
            "AlertService",
            in: "Server",
            [
                "Primitives", "Accounts", "AdminDefinitions", "AdminProtocol", "Alerting",
                "Configuration", "Egress", "GatewayCore", "Homeserver", "KeyFiles", "MatrixModel",
                "MultiRaft", "NodeRuntime", "Observability", "Partitions", "Platform", "Queries",
                logging,
            ]
        ),
        effectful(
            "DetectionService",
            in: "Server",
            [
                "AuditLog", "Configuration", "Detectors", "GatewayCore", "HTTPService",
                "Homeserver", "Identity", "Keyspace", "MatrixModel", "NodeRuntime", "Observability",
                "Partitions", "Primitives", "Queries", logging,
            ]
        ),
        effectful(
            "AdminAPI",
            in: "Server",
            [
                "AlertService", "Alerting", logging,
                "Integrations", "Webhooks", "Assistant", "MatrixRules", "Egress",
                "Primitives", "Accounts", "AdminProtocol", "AuditLog", "AuditTrail", "Blobs",
                "BackupService", "Backups", "Configuration", "Doctor", "Encryption", "GatewayCore",
                "HTTPService", "Homeserver", "Identity", "KeyFiles", "KeyValue", "Keyspace",
                "LogFiles", "MatrixModel", "Media", "MessageLog", "MultiRaft", "NodeRuntime",
                "Observability", "Partitions", "PeerLinks", "Platform", "Projections", "Providers",
                "Queries", "RocksKeyValue", "AdminDefinitions",
            ]
        ),
        effectful(
            "Console",
            in: "Server",
            [
                "Accounts", "AdminAPI", "AdminDefinitions", "AdminProtocol", "GatewayCore",
                "HTTPService", "Homeserver", "Identity", "MatrixModel", "NodeRuntime", "Platform",
                "Primitives", "WebUI",
            ]
        ),
        .executableTarget(
            name: "warblerd",
            dependencies: [
                "URLPreviews",
                "AlertService",
                "Integrations", "Webhooks", "Assistant", "MCP",
                "Console",
                "Primitives", "MatrixModel", "Homeserver", "Keyspace", "KeyValue", "Encryption",
                "KeyFiles", "Projections", "RocksKeyValue", "Partitions", "MultiRaft",
                "Configuration", "AdminProtocol", "Observability", "HTTPService", "Identity",
                "Queries", "GatewayCore", "Accounts", "ClientAPI", "WebUI", "Platform", "Blobs",
                "Media", "Egress", "PushDelivery", "Providers", "AdminAPI", "BackupService",
                "ChangeFeeds", "NodeRuntime", "DetectionService", arguments, logging,
            ],
            path: "Sources/Server/WarblerServer",
            swiftSettings: settings
        ),

        // MARK: Tools
        .executableTarget(
            name: "warbler",
            dependencies: [
                "AuditLog", "AuditTrail", "AdminProtocol", "Backups", "Configuration", "Doctor",
                "Encryption",
                "KeyFiles", "Observability", "Primitives", "Platform", "Egress", "AdminDefinitions",
                arguments,
            ],
            path: "Sources/Tools/WarblerCLI",
            swiftSettings: settings
        ),
        pure(
            "Simulator",
            in: "Tools",
            [
                "RaftSnapshots",
                "Primitives", "Raft", "MatrixModel", "Homeserver", "Keyspace", "KeyValue",
                "Encryption", "MessageLog", "Projections", "Partitions", "MultiRaft", "Identity",
                "Queries", "AuditLog", "ChangeFeeds",
            ]
        ),
        pure(
            "DetectionSimulator",
            in: "Tools",
            ["Primitives", "MatrixModel", "Homeserver", "Detectors"]
        ),
        .executableTarget(
            name: "warbler-sim",
            dependencies: ["Simulator", "DetectionSimulator", arguments],
            path: "Sources/Tools/WarblerSim",
            swiftSettings: settings
        ),

        // MARK: Benchmarks
        .executableTarget(
            name: "micro-benchmarks",
            dependencies: [
                "Primitives", "Raft", "MatrixModel", "KeyValue", "RocksKeyValue", "MessageLog",
                "AuditLog", "AuditTrail", "Encryption", "KeyFiles",
            ],
            path: "Tests/Benchmarks/Micro",
            swiftSettings: settings
        ),

        // MARK: Tests
        .target(name: "CTestParallelism", path: "Tests/Parallelism", publicHeadersPath: "."),
        .target(
            name: "TestLiterals",
            dependencies: ["Primitives", "MatrixModel"],
            path: "Tests/Support/TestLiterals",
            swiftSettings: settings
        ),
        .target(
            name: "GatewayTestSupport",
            dependencies: [
                "Primitives", "Accounts", "Blobs", "ChangeFeeds", "ClientAPI", "Egress",
                "Encryption", "GatewayCore", "HTTPService", "Homeserver", "Identity", "KeyValue",
                "Keyspace", "MatrixModel", "Media", "MessageLog", "MultiRaft", "Partitions",
                "Platform", "Projections", "Providers", "PushDelivery", "Queries", "WebUI", logging,
            ],
            path: "Tests/Support/GatewayTestSupport",
            swiftSettings: settings + [.unsafeFlags(["-Onone"])]
        ),
        .target(
            name: "Programs",
            dependencies: ["Platform"],
            path: "Tests/Programs",
            swiftSettings: settings
        ),
        .executableTarget(
            name: "audit-forger",
            dependencies: [
                "Primitives", "AuditLog", "Homeserver", "Keyspace", "KeyValue", "Encryption",
                "KeyFiles",
                "MessageLog", "Projections", "RocksKeyValue", "Partitions", "MultiRaft", arguments,
            ],
            path: "Tests/Integration/AuditForger",
            swiftSettings: settings + [.unsafeFlags(["-Onone"])]
        ),
        .executableTarget(
            name: "reference-data",
            dependencies: [
                "AdminProtocol", "Configuration", "Homeserver", "Observability", "AdminDefinitions",
            ],
            path: "Tests/Documentation/ReferenceData",
            swiftSettings: settings + [.unsafeFlags(["-Onone"])]
        ),
        .target(
            name: "FuzzTargets",
            dependencies: [
                "Primitives", "MatrixModel", "Sync", "Encryption", "Homeserver", "Partitions",
                "PeerLinks", "AdminProtocol", "HTTPService", "Identity", "Providers",
                "Backups", "KeyFiles",
                .product(name: "NIOCore", package: "swift-nio"),
                .product(name: "NIOEmbedded", package: "swift-nio"),
                .product(name: "NIOHTTP1", package: "swift-nio"),
            ],
            path: "Tests/Fuzz/Targets",
            swiftSettings: settings
        ),
        tests("FuzzCorpusTests", at: "Fuzz/Replay", ["FuzzTargets"]),
        tests("PrimitivesTests", at: "Core/PrimitivesTests", ["Primitives"]),
        tests("MatrixModelTests", at: "Core/MatrixModelTests", ["MatrixModel", "Primitives"]),
        tests(
            "MatrixRulesTests",
            at: "Core/MatrixRulesTests",
            ["MatrixRules", "MatrixModel", "Primitives"]
        ),
        tests("RaftTests", at: "Core/RaftTests", ["Raft", "Primitives"]),
        tests(
            "RaftClusterTests",
            at: "Cluster/RaftClusterTests",
            [
                "Primitives", "Raft", "Homeserver", "Keyspace", "KeyValue", "Encryption",
                "MessageLog", "Projections", "Partitions", "MatrixModel",
            ]
        ),
        tests(
            "RaftInteractionTests",
            at: "Conformance/RaftInteraction",
            ["Raft", "Primitives"],
            excluding: ["Scenarios"]
        ),
        tests(
            "KeyValueConformanceTests",
            at: "Conformance/KeyValueConformance",
            ["KeyValue", "RocksKeyValue", "Primitives"]
        ),
        tests(
            "RocksKeyValueTests",
            at: "Store/RocksKeyValueTests",
            ["KeyValue", "RocksKeyValue", "CRocksDB", "Primitives", "Programs"]
        ),
        tests("BlobsTests", at: "Store/BlobsTests", ["Blobs", "Encryption", "Primitives"]),
        tests(
            "MediaTests",
            at: "Server/MediaTests",
            [
                "Media", "Blobs", "Encryption", "Partitions", "Primitives", "Platform",
                "MatrixModel", "TestLiterals",
            ]
        ),
        tests(
            "URLPreviewsTests",
            at: "Server/URLPreviewsTests",
            ["URLPreviews", "Egress", "Encryption", "Primitives"]
        ),
        tests("EncryptionTests", at: "Store/EncryptionTests", ["Encryption", "Primitives"]),
        tests(
            "KeyFilesTests",
            at: "Store/KeyFilesTests",
            ["KeyFiles", "Encryption", "KeyValue", "MessageLog", "Primitives"]
        ),
        tests(
            "MessageLogTests",
            at: "Store/MessageLogTests",
            ["MessageLog", "KeyValue", "Encryption", "Primitives"]
        ),
        tests(
            "EgressTests",
            at: "Server/EgressTests",
            ["Egress", "HTTPService", "Primitives", logging]
        ),
        tests(
            "ProvidersTests",
            at: "Server/ProvidersTests",
            [
                "Providers", "Primitives", "MatrixModel", "Encryption", "Egress", "HTTPService",
                "Platform", "TestLiterals", logging,
            ]
        ),
        tests(
            "HTTPServiceTests",
            at: "Server/HTTPServiceTests",
            ["HTTPService", "Programs", "Primitives", logging] + nio
        ),
        tests(
            "ConfigurationTests",
            at: "System/ConfigurationTests",
            ["Configuration", "Keyspace", "Primitives", "UnicodeText"]
        ),
        tests(
            "AuditTrailTests",
            at: "Server/AuditTrailTests",
            [
                "AuditTrail", "AuditLog", "AdminProtocol", "Encryption", "KeyFiles", "Primitives",
                "AdminDefinitions",
            ]
        ),
        tests(
            "AdminAPITests",
            at: "Server/AdminAPITests",
            [
                "AdminAPI", "AdminDefinitions", "AdminProtocol", "AuditLog", "Configuration",
                "Homeserver", "NodeRuntime",
            ]
        ),
        tests(
            "DoctorTests",
            at: "Server/DoctorTests",
            ["Doctor", "AdminDefinitions", "AdminProtocol"]
        ),
        tests("AdminProtocolTests", at: "System/AdminProtocolTests", ["AdminProtocol"]),
        tests("ObservabilityTests", at: "System/ObservabilityTests", ["Observability", logging]),
        tests(
            "LogFilesTests",
            at: "Server/LogFilesTests",
            [
                "Primitives", "Raft", "Homeserver", "Keyspace", "KeyValue", "Encryption",
                "MessageLog", "Projections", "RocksKeyValue", "Partitions", "MultiRaft", "LogFiles",
                "MatrixModel", "TestLiterals",
            ]
        ),
        tests(
            "BackupsTests",
            at: "Server/BackupsTests",
            [
                "Backups", "Blobs", "Encryption", "Homeserver", "KeyValue", "Keyspace",
                "MessageLog",
                "Primitives", "Projections", "RaftSnapshots", "TestLiterals",
            ]
        ),
        tests("ArchitectureTests", at: "Architecture", []),
        tests(
            "SimulationTests",
            at: "Simulation",
            ["Simulator"],
            excluding: ["test_simulation.py"]
        ),
        tests(
            "MultiRaftTests",
            at: "Cluster/MultiRaftTests",
            [
                "Primitives", "Raft", "MatrixModel", "MatrixRules", "Homeserver", "Keyspace",
                "KeyValue", "Encryption", "MessageLog", "Projections", "Partitions", "MultiRaft",
                "RocksKeyValue", "Platform", "RaftSnapshots", "TestLiterals",
            ]
        ),
        tests(
            "DetectorsTests",
            at: "Core/DetectorsTests",
            [
                "Primitives", "MatrixModel", "Homeserver", "Detectors", "DetectionSimulator",
                "TestLiterals",
            ]
        ),
        tests(
            "SyncTests",
            at: "Core/SyncTests",
            ["Primitives", "MatrixModel", "Sync", "TestLiterals"]
        ),
        tests(
            "HomeserverTests",
            at: "Core/HomeserverTests",
            [
                "Primitives", "MatrixModel", "MatrixRules", "Homeserver", "Keyspace", "KeyValue",
                "Encryption", "Projections", "AuditLog", "TestLiterals",
            ]
        ),
        tests(
            "PartitionsTests",
            at: "Cluster/PartitionsTests",
            [
                "Primitives", "Raft", "MatrixModel", "MatrixRules", "Homeserver", "Keyspace",
                "KeyValue", "Encryption", "MessageLog", "Projections", "Partitions", "MultiRaft",
                "TestLiterals",
            ]
        ),
        tests(
            "ChangeFeedsTests",
            at: "Cluster/ChangeFeedsTests",
            [
                "Primitives", "Homeserver", "Keyspace", "Projections", "ChangeFeeds", "MatrixModel",
                "Partitions", "TestLiterals",
            ]
        ),
        tests("UnicodeTextTests", at: "Core/UnicodeTextTests", ["Primitives", "UnicodeText"]),
        tests("PlatformTests", at: "System/PlatformTests", ["Primitives", "Platform"]),
        tests(
            "PeerLinksTests",
            at: "Cluster/PeerLinksTests",
            [
                "Primitives", "Raft", "Homeserver", "Keyspace", "KeyValue", "Encryption",
                "MessageLog", "Projections", "RocksKeyValue", "Partitions", "MultiRaft", "Platform",
                "PeerLinks", "MatrixModel", "TestLiterals",
            ] + sockets
        ),
        tests(
            "QueriesTests",
            at: "Server/QueriesTests",
            [
                "Primitives", "MatrixModel", "MatrixRules", "Homeserver", "Keyspace", "KeyValue",
                "Encryption", "Projections", "MultiRaft", "Sync", "Queries", "TestLiterals",
                "ChangeFeeds",
            ]
        ),
        tests(
            "IdentityTests",
            at: "Server/IdentityTests",
            [
                "Primitives", "Encryption", "GatewayTestSupport", "Identity", "MatrixModel",
                "TestLiterals",
            ]
        ),
        tests(
            "GatewayCoreTests",
            at: "Server/GatewayCoreTests",
            [
                "Primitives", "GatewayCore", "GatewayTestSupport", "HTTPService", "Homeserver",
                "Identity", "MatrixModel", "Partitions", "Platform", "TestLiterals",
            ]
        ),
        tests(
            "IntegrationsTests",
            at: "Server/IntegrationsTests",
            [
                "Primitives", "GatewayCore", "GatewayTestSupport", "Homeserver", "Integrations",
                "MatrixModel", "Queries", "TestLiterals",
            ]
        ),
        tests(
            "WebhooksTests",
            at: "Server/WebhooksTests",
            ["MatrixModel", "Primitives", "Webhooks"]
        ),
        tests("AssistantTests", at: "Server/AssistantTests", ["Assistant", "MatrixModel"]),
        tests("MCPTests", at: "Server/MCPTests", ["MCP", "MatrixModel"]),
        tests(
            "AccountsTests",
            at: "Server/AccountsTests",
            [
                "Primitives", "Accounts", "AdminAPI", "GatewayCore", "GatewayTestSupport",
                "HTTPService", "Homeserver", "Identity", "Keyspace", "MatrixModel", "MultiRaft",
                "Platform", "Providers", "Queries", "TestLiterals", logging,
                "AdminProtocol",
            ]
        ),
        tests(
            "ClientAPITests",
            at: "Server/ClientAPITests",
            [
                "Primitives", "Accounts", "ChangeFeeds", "ClientAPI", "Encryption", "GatewayCore",
                "GatewayTestSupport", "HTTPService", "Homeserver", "Identity", "KeyValue",
                "Keyspace", "MatrixModel", "MultiRaft", "Partitions", "Platform", "Projections",
                "Providers", "PushDelivery", "Queries", "Sync", "TestLiterals", "WebUI",
            ]
        ),
        tests(
            "WebUITests",
            at: "Server/WebUITests",
            [
                "Primitives", "Accounts", "AdminAPI", "GatewayCore", "GatewayTestSupport",
                "HTTPService", "Homeserver", "Identity", "MatrixModel", "Platform", "Providers",
                "Queries", "TestLiterals", logging,
                "AdminProtocol",
            ]
        ),
        tests(
            "AlertingTests",
            at: "Core/AlertingTests",
            ["Alerting", "Homeserver", "MatrixModel", "Primitives"]
        ),
        tests(
            "NodeRuntimeTests",
            at: "Server/NodeRuntimeTests",
            ["Primitives", "NodeRuntime", "PeerLinks", "MatrixModel", "Partitions"]
        ),
        tests(
            "BackupServiceTests",
            at: "Server/BackupServiceTests",
            [
                "Primitives", "AdminProtocol", "BackupService", "Homeserver", "MultiRaft",
                "NodeRuntime",
            ]
        ),
    ],
    cxxLanguageStandard: .cxx17
)

// Only this variant links libFuzzer.
if variant == "fuzz" {
    package.targets.append(
        .executableTarget(
            name: "warbler-fuzz",
            dependencies: ["FuzzTargets"],
            path: "Tests/Fuzz/Driver",
            swiftSettings: settings
        )
    )
}

// `-z now` resolves all symbols at start-up, so that the loader can make their table read-only.
for target in package.targets where target.type == .executable {
    target.linkerSettings = [.unsafeFlags(linkerFlags + ["-Xlinker", "-z", "-Xlinker", "now"])]
}

// All test targets link into one program. `Deploy/check --only` keeps a single one, so that the
// program needs only that target's dependencies.
if let only = Context.environment["WARBLER_TEST_TARGET"] {
    package.targets.removeAll { $0.isTest && $0.name != only }
}
