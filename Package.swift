// swift-tools-version: 6.2

import PackageDescription

/// The release variant that `Deploy/build` selects. A plain `swift build` selects none.
///
/// A variant changes only the flags of Warbler's own targets, so all variants share the compiled
/// dependencies.
let variant = Context.environment["WARBLER_BUILD"]

/// Selects the toolchain's own linker, which is several times as fast as the default.
let lld = ["-use-ld=lld"]

let (compilerFlags, linkerFlags): ([String], [String]) =
    switch variant {
    // The shipping build contains the Swift runtime, and line numbers for crash reports.
    case "server":
        (
            ["-static-stdlib", "-Xfrontend", "-gline-tables-only", "-assert-config", "Release"],
            [
                // `-static-stdlib` exports every symbol, which only plug-ins would need.
                "-static-stdlib", "-Xlinker", "--no-export-dynamic",
                // Packed relocations save 3 MB. They need glibc 2.36, and gold cannot write them.
                "-use-ld=lld", "-Xlinker", "-z", "-Xlinker", "pack-relative-relocs",
            ]
        )
    // The test build has assertions, the inactive bugs that the simulator must find, and the
    // feature level of an imaginary next release.
    case "test": (["-assert-config", "Debug", "-DPLANTED_BUGS", "-DTEST_FEATURE_LEVEL"], lld)
    case "fuzz":
        (["-assert-config", "Debug", "-sanitize=fuzzer,address"], ["-sanitize=fuzzer,address"])
    // The end of this file adds the sanitizer to the C targets.
    case "address": (["-Onone"], ["-sanitize=address"])
    case "thread":
        (["-Onone", "-Xfrontend", "-gline-tables-only", "-sanitize=thread"], ["-sanitize=thread"])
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

/// The package of each third-party module.
let packages = [
    "ArgumentParser": "swift-argument-parser", "Crypto": "swift-crypto", "Logging": "swift-log",
    "NIOCore": "swift-nio", "NIOEmbedded": "swift-nio", "NIOHTTP1": "swift-nio",
    "NIOPosix": "swift-nio", "NIOTLS": "swift-nio", "NIOSSL": "swift-nio-ssl",
    "NIOHPACK": "swift-nio-http2", "NIOHTTP2": "swift-nio-http2",
]

// This file is the only list of the modules, and the architecture tests read it. A target may import
// its dependencies and theirs. See `Specs/Development/Extending.md`.
func dependencies(_ names: [String]) -> [Target.Dependency] {
    names.map { name in
        packages[name].map { .product(name: name, package: $0) } ?? .target(name: name)
    }
}

func name(at path: String) -> String { String(path.split(separator: "/")[1]) }

/// A module that may use threads, files, sockets and clocks.
func effectful(_ path: String, _ names: [String]) -> Target {
    .target(
        name: name(at: path),
        dependencies: dependencies(names),
        path: "Sources/\(path)",
        swiftSettings: settings
    )
}

/// A module that uses no I/O, clock, randomness or `await`.
func pure(_ path: String, _ names: [String]) -> Target { effectful(path, names) }

/// A C or C++ module, which usually wraps system libraries.
func library(_ path: String, linking libraries: [String] = []) -> Target {
    .target(
        name: name(at: path),
        path: "Sources/\(path)",
        linkerSettings: libraries.map { .linkedLibrary($0) }
    )
}

/// A plugin that generates source code during the build.
func plugin(_ path: String, _ names: [String] = []) -> Target {
    .plugin(
        name: name(at: path),
        capability: .buildTool(),
        dependencies: dependencies(names),
        path: "Sources/\(path)"
    )
}

/// A program that a plugin runs. It gets none of the flags of a variant.
func buildTool(_ path: String) -> Target {
    .executableTarget(name: name(at: path), path: "Sources/\(path)")
}

/// Compiles the PO files in a module's `Catalogues` directory into that module.
func embeddingCatalogues(_ target: Target) -> Target {
    target.exclude = ["Catalogues"]
    target.plugins = [.plugin(name: "EmbedCatalogues")]
    return target
}

func program(_ path: String, _ names: [String]) -> Target {
    .executableTarget(
        name: name(at: path),
        dependencies: dependencies(names),
        path: "Sources/\(path)",
        swiftSettings: settings
    )
}

/// The settings of most test code. Optimizing it takes longer than running it unoptimized.
let unoptimized = settings + [.unsafeFlags(["-Onone"])]

func support(_ name: String, at path: String, _ names: [String], optimized: Bool = false) -> Target
{
    .target(
        name: name,
        dependencies: dependencies(names),
        path: "Tests/\(path)",
        swiftSettings: optimized ? settings : unoptimized
    )
}

func supportProgram(
    _ name: String,
    at path: String,
    _ names: [String],
    optimized: Bool = false
) -> Target {
    .executableTarget(
        name: name,
        dependencies: dependencies(names),
        path: "Tests/\(path)",
        swiftSettings: optimized ? settings : unoptimized
    )
}

func tests(
    _ name: String,
    at path: String? = nil,
    _ names: [String],
    excluding: [String] = []
) -> Target {
    .testTarget(
        name: name,
        dependencies: dependencies(names + ["CTestParallelism"]),
        path: "Tests/\(path ?? "Unit/\(name)")",
        exclude: excluding,
        swiftSettings: unoptimized
    )
}

let package = Package(
    name: "warbler",
    platforms: [.macOS(.v15)],
    products: [
        .executable(name: "warblerd", targets: ["warblerd"]),
        .executable(name: "warbler", targets: ["warbler"]),
        .executable(name: "warbler-convert", targets: ["warbler-convert"]),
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
        pure("Core/Primitives", []),
        pure("Core/Raft", ["Primitives"]),
        pure("Core/MatrixModel", ["Crypto", "Primitives"]),
        pure("Core/UnicodeText", ["CICU", "CStemmer"]),
        pure("Core/MatrixRules", ["MatrixModel"]),
        pure("Core/Sync", ["MatrixRules"]),
        pure("Core/AuditLog", ["Encryption", "MatrixModel"]),
        pure("Core/Homeserver", ["AuditLog", "MatrixRules", "Projections"]),
        pure("Core/Alerting", ["Homeserver"]),
        pure("Core/ClusterReports", ["Homeserver"]),
        pure("Core/Detectors", ["Homeserver"]),

        // MARK: Store
        pure("Store/KeyValue", ["Primitives"]),
        pure("Store/Encryption", ["CCipher", "Primitives"]),
        pure("Store/Projections", ["KeyValue"]),
        pure("Store/MessageLog", ["Encryption", "KeyValue"]),
        effectful("Store/Blobs", ["Encryption", "Platform"]),
        effectful("Store/RocksKeyValue", ["CRocksDB", "KeyValue", "Platform"]),
        pure("Store/RaftSnapshots", ["MessageLog", "Projections"]),
        effectful("Store/KeyFiles", ["MessageLog", "Platform"]),

        // MARK: Cluster
        pure("Cluster/Partitions", ["Homeserver", "Raft", "RaftSnapshots"]),
        pure("Cluster/ChangeFeeds", ["CMutex", "Partitions"]),
        effectful("Cluster/MultiRaft", ["ChangeFeeds", "Platform"]),
        effectful(
            "Cluster/PeerLinks",
            ["CLZ4", "NIOCore", "NIOPosix", "NIOSSL", "NIOTLS", "Partitions"]
        ),

        // MARK: System
        embeddingCatalogues(pure("System/Localization", [])),
        effectful("System/Platform", ["CSemaphore", "Primitives"]),
        effectful("System/Observability", ["CBuildInfo", "Logging", "Platform"]),
        effectful("System/Configuration", ["CLibYAML", "Platform"]),
        effectful("System/AdminProtocol", ["Configuration", "Homeserver", "Localization"]),

        // MARK: Network
        effectful(
            "Network/Egress",
            ["CCurl", "Configuration", "NIOCore", "NIOHTTP1", "NIOPosix", "NIOSSL"]
        ),
        effectful(
            "Network/HTTPService",
            [
                "CZlib", "Configuration", "Logging", "NIOCore", "NIOHPACK", "NIOHTTP2", "NIOPosix",
                "NIOSSL", "NIOTLS",
            ]
        ),

        // MARK: Chat
        effectful("Chat/MessageText", ["CCMark", "MatrixModel"]),
        effectful("Chat/RoomEvents", ["Configuration", "Homeserver"]),
        effectful(
            "Chat/Media",
            ["Blobs", "CCMark", "CICU", "CSandbox", "CZlib", "Egress", "MatrixModel"]
        ),
        effectful("Chat/Queries", ["Configuration", "MultiRaft", "Sync", "UnicodeText"]),
        effectful("Chat/Commands", ["Queries"]),
        effectful("Chat/DataRemoval", ["Commands"]),
        effectful("Chat/PushDelivery", ["Egress", "Queries"]),
        effectful(
            "Chat/GatewayCore",
            [
                "CRE2", "Commands", "Credentials", "HTTPService", "IdentityProviders", "Media",
                "Observability",
            ]
        ),
        effectful("Chat/Agents", ["GatewayCore"]),
        effectful("Chat/ClientAPI", ["Accounts"]),
        effectful("Chat/Integrations", ["Accounts", "Agents", "MessageText"]),

        // MARK: Login
        effectful(
            "Login/Credentials",
            ["CFido", "Encryption", "MatrixModel", "Platform", "UnicodeText"]
        ),
        effectful("Login/IdentityProviders", ["CLDAP", "Egress", "Encryption", "MatrixModel"]),
        effectful("Login/Accounts", ["DataRemoval", "GatewayCore", "Localization", "RoomEvents"]),
        effectful("Login/WebUI", ["Accounts", "Agents", "CQRCode"]),

        // MARK: Operations
        effectful("Operations/ArchiveFormat", ["ArgumentParser", "Encryption", "MatrixModel"]),
        effectful("Operations/AuditTrail", ["AdminProtocol"]),
        effectful("Operations/Doctor", ["AdminProtocol", "NIOSSL"]),
        effectful(
            "Operations/BackupFormat",
            [
                "AdminProtocol", "ArgumentParser", "Blobs", "CISAL", "Egress", "KeyFiles",
                "Observability", "RaftSnapshots",
            ]
        ),
        effectful(
            "Operations/PeerCatalogue",
            ["Alerting", "BackupFormat", "ClusterReports", "Detectors", "Media"]
        ),
        effectful(
            "Operations/NodeStorage",
            ["AdminProtocol", "KeyFiles", "Observability", "PeerLinks", "Queries", "RocksKeyValue"]
        ),
        effectful(
            "Operations/AuditService",
            ["AuditTrail", "DataRemoval", "Egress", "NodeStorage"]
        ),
        effectful(
            "Operations/ClusterService",
            [
                "BackupFormat", "ClusterReports", "DataRemoval", "HTTPService", "Media",
                "NodeStorage",
            ]
        ),
        effectful("Operations/BackupService", ["ClusterService"]),
        effectful(
            "Operations/Monitoring",
            ["Accounts", "Alerting", "AuditTrail", "ClusterService", "Detectors"]
        ),
        effectful(
            "Operations/AdminAPI",
            [
                "ArchiveFormat", "AuditService", "BackupService", "Doctor", "Integrations",
                "Monitoring",
            ]
        ),
        effectful("Operations/Console", ["AdminAPI", "WebUI"]),

        // MARK: Programs
        plugin("Programs/EmbedCatalogues"),
        plugin("Programs/CompileSchemas", ["schema-compiler"]),
        buildTool("Programs/schema-compiler"),
        effectful(
            "Programs/SynapseImport",
            ["ArchiveFormat", "CPostgres", "CSQLite", "Configuration", "MatrixRules"]
        ),
        effectful(
            "Programs/TeamChatImport",
            [
                "ArchiveFormat", "CSQLite", "CZip", "MatrixRules", "MessageText", "Platform",
                "Projections",
            ]
        ),
        program("Programs/warbler-convert", ["SynapseImport", "TeamChatImport"]),
        pure("Programs/Simulator", ["Credentials", "Detectors", "Queries"]),
        program("Programs/warbler-sim", ["ArgumentParser", "Simulator"]),
        program(
            "Programs/warbler",
            ["ArchiveFormat", "AuditTrail", "BackupFormat", "ClusterReports", "Doctor"]
        ),
        program(
            "Programs/warblerd",
            ["ArgumentParser", "ClientAPI", "Console", "PeerCatalogue", "PushDelivery"]
        ),

        // MARK: CLibraries
        library("CLibraries/CBuildInfo"),
        library("CLibraries/CCMark", linking: ["cmark"]),
        library("CLibraries/CCipher", linking: ["crypto", "argon2", "crypt"]),
        library("CLibraries/CCurl", linking: ["curl"]),
        library("CLibraries/CFido", linking: ["fido2", "crypto"]),
        library("CLibraries/CICU", linking: ["icuuc", "icui18n"]),
        library("CLibraries/CLDAP", linking: ["ldap", "lber"]),
        library("CLibraries/CISAL", linking: ["isal"]),
        library("CLibraries/CLZ4", linking: ["lz4"]),
        library("CLibraries/CLibYAML", linking: ["yaml"]),
        library("CLibraries/CPostgres", linking: ["pq"]),
        library("CLibraries/CQRCode", linking: ["qrencode"]),
        library("CLibraries/CRE2", linking: ["re2"]),
        library("CLibraries/CRocksDB", linking: ["rocksdb", "crypto"]),
        library("CLibraries/CSQLite", linking: ["sqlite3"]),
        library("CLibraries/CSandbox", linking: ["seccomp"]),
        library("CLibraries/CMutex"),
        library("CLibraries/CSemaphore"),
        library("CLibraries/CStemmer", linking: ["stemmer"]),
        library("CLibraries/CZip", linking: ["zip"]),
        library("CLibraries/CZlib", linking: ["z"]),

        // MARK: Test support
        .target(
            name: "CTestParallelism",
            path: "Tests/Support/Parallelism",
            publicHeadersPath: "."
        ),
        support(
            "FuzzTargets",
            at: "Fuzz/Targets",
            [
                "Credentials", "HTTPService", "IdentityProviders", "NIOEmbedded", "PeerCatalogue",
                "PeerLinks", "Sync",
            ],
            optimized: true
        ),
        support(
            "GatewayTestSupport",
            at: "Support/GatewayTestSupport",
            ["ClientAPI", "NodeTestSupport", "PushDelivery", "WebUI"]
        ),
        support("NodeTestSupport", at: "Support/NodeTestSupport", ["MultiRaft"]),
        support("Programs", at: "Support/Programs", ["Platform"], optimized: true),
        support("RaftTestSupport", at: "Support/RaftTestSupport", ["Raft"], optimized: true),
        support("ReleasedKinds", at: "Support/ReleasedKinds", []),
        support("TestLiterals", at: "Support/TestLiterals", ["MatrixModel"], optimized: true),
        supportProgram(
            "audit-forger",
            at: "Support/AuditForger",
            ["ArgumentParser", "KeyFiles", "MultiRaft", "RocksKeyValue"]
        ),
        supportProgram(
            "micro-benchmarks",
            at: "Benchmarks/Micro",
            ["AuditTrail", "MessageLog", "RaftTestSupport", "RocksKeyValue"],
            optimized: true
        ),
        supportProgram(
            "reference-data",
            at: "Support/ReferenceData",
            ["AdminProtocol", "Alerting", "Doctor", "Observability"]
        ),

        // MARK: Tests
        tests("AccountsTests", ["AdminAPI", "GatewayTestSupport", "TestLiterals"]),
        tests("AdminAPITests", ["AdminAPI"]),
        tests("AdminProtocolTests", ["AdminProtocol"]),
        tests("AlertingTests", ["Alerting"]),
        tests(
            "ArchitectureTests",
            at: "Architecture",
            [],
            excluding: ["hand-written-decoders.txt"]
        ),
        tests("AuditTrailTests", ["AuditTrail", "KeyFiles"]),
        tests("BackupFormatTests", ["BackupFormat", "TestLiterals"]),
        tests("BackupServiceTests", ["BackupService"]),
        tests("BlobsTests", ["Blobs"]),
        tests("ChangeFeedsTests", ["ChangeFeeds", "TestLiterals"]),
        tests("ClientAPITests", ["GatewayTestSupport", "TestLiterals"]),
        tests(
            "ClusterServiceTests",
            [
                "AdminAPI", "AuditService", "BackupService", "GatewayTestSupport", "Monitoring",
                "PeerCatalogue", "Programs",
            ]
        ),
        tests("CommandsTests", ["Commands", "TestLiterals"]),
        tests("ConfigurationTests", ["Configuration", "Projections", "UnicodeText"]),
        tests("CredentialsTests", ["GatewayTestSupport", "TestLiterals"]),
        tests("DetectorsTests", ["Simulator", "TestLiterals"]),
        tests("DoctorTests", ["Doctor"]),
        tests("EgressTests", ["Egress", "HTTPService"]),
        tests("EncryptionTests", ["Encryption"]),
        tests("FuzzCorpusTests", at: "Fuzz/Replay", ["FuzzTargets"]),
        tests("GatewayCoreTests", ["GatewayTestSupport"]),
        tests("HTTPServiceTests", ["HTTPService", "Programs"]),
        tests("HomeserverTests", ["Homeserver", "ReleasedKinds", "TestLiterals"]),
        tests("IdentityProvidersTests", ["HTTPService", "IdentityProviders", "TestLiterals"]),
        tests("IntegrationsTests", ["GatewayTestSupport", "Integrations"]),
        tests("KeyFilesTests", ["KeyFiles"]),
        tests("KeyValueConformanceTests", at: "Conformance/KeyValueConformance", ["RocksKeyValue"]),
        tests("LocalizationTests", ["Localization"]),
        tests("MatrixModelTests", ["MatrixModel"]),
        tests("MatrixRulesTests", ["MatrixRules"]),
        tests("MediaTests", ["Media", "TestLiterals"]),
        tests("MessageLogTests", ["MessageLog"]),
        tests("MultiRaftTests", ["NodeTestSupport", "RocksKeyValue", "TestLiterals"]),
        tests("NodeStorageTests", ["NodeStorage", "NodeTestSupport", "TestLiterals"]),
        tests("ObservabilityTests", ["Observability"]),
        tests("PartitionsTests", ["MultiRaft", "TestLiterals"]),
        tests(
            "PeerCatalogueTests",
            ["PeerCatalogue", "PeerLinks", "ReleasedKinds", "TestLiterals"]
        ),
        tests("PeerLinksTests", ["NodeTestSupport", "PeerLinks", "RocksKeyValue", "TestLiterals"]),
        tests("PlatformTests", ["Platform"]),
        tests("PrimitivesTests", ["Primitives"]),
        tests("QueriesTests", ["Queries", "TestLiterals"]),
        tests("RaftClusterTests", ["Partitions", "RaftTestSupport"]),
        tests(
            "RaftInteractionTests",
            at: "Conformance/RaftInteraction",
            ["RaftTestSupport"],
            excluding: ["Scenarios"]
        ),
        tests("RaftTests", ["RaftTestSupport"]),
        tests("RocksKeyValueTests", ["Programs", "RocksKeyValue"]),
        tests(
            "SimulationTests",
            at: "Simulation",
            ["Simulator"],
            excluding: ["test_simulation.py"]
        ),
        tests("SyncTests", ["Sync", "TestLiterals"]),
        tests("UnicodeTextTests", ["Primitives", "UnicodeText"]),
        tests("WebUITests", ["AdminAPI", "GatewayTestSupport", "TestLiterals"]),
    ],
    cxxLanguageStandard: .cxx17
)

// These modules contain schemas, or code that the schemas of other modules declare.
let generatedModules: Set = [
    "AdminAPI", "AdminProtocol", "Alerting", "BackupFormat", "ClusterReports", "Configuration",
    "Credentials", "Detectors", "Homeserver", "Media", "Partitions", "PeerCatalogue", "Primitives",
    "Projections", "Queries", "RaftSnapshots", "warbler",
]
for target in package.targets where generatedModules.contains(target.name) {
    target.plugins = [.plugin(name: "CompileSchemas")]
}

// Only this variant links libFuzzer.
if variant == "fuzz" {
    package.targets.append(
        supportProgram("warbler-fuzz", at: "Fuzz/Driver", ["FuzzTargets"], optimized: true)
    )
}

func name(of dependency: Target.Dependency) -> String {
    switch dependency {
    case .targetItem(let name, _), .productItem(let name, _, _, _), .byNameItem(let name, _): name
    @unknown default: fatalError("Package.swift cannot name the dependency \(dependency)")
    }
}

// SwiftPM compiles a target again only if one of its direct dependencies has changed. Code that uses
// the outdated layout of a type from an indirect dependency crashes, so all dependencies become direct.
do {
    let direct = Dictionary(
        uniqueKeysWithValues: package.targets.map { ($0.name, $0.dependencies.map(name(of:))) }
    )
    for target in package.targets {
        var found: Set<String> = []
        var pending = direct[target.name] ?? []
        while let next = pending.popLast() {
            if found.insert(next).inserted { pending += direct[next] ?? [] }
        }
        target.dependencies = dependencies(found.sorted())
    }
}

/// The executables of the variant, which a `buildTool` is not.
let programTargets = package.targets.filter { $0.type == .executable && $0.swiftSettings != nil }

// `-z now` resolves all symbols at start-up, so that the loader can make their table read-only.
for target in programTargets {
    target.linkerSettings = [.unsafeFlags(linkerFlags + ["-Xlinker", "-z", "-Xlinker", "now"])]
}

// jemalloc saves the server about a tenth of its CPU time. The sanitizers need their own allocator.
for target in programTargets
where target.name == "warblerd" && ["server", "test"].contains(variant) {
    target.linkerSettings?.append(.linkedLibrary("jemalloc"))
}

// An unoptimized module compiles in a third of the time or less, whereas optimizing for size saves nothing.
// The release build optimizes every module that a message, a restore or an import passes through. It also
// optimizes the server's other large modules, because `warblerd` must stay below 60 MB.
let rarelyRunModules: Set = ["Alerting", "Doctor", "Monitoring", "warbler"]
// The test build optimizes only the modules in which the simulator spends its time.
let simulatedModules: Set = [
    "AuditLog", "ChangeFeeds", "Encryption", "KeyValue", "MatrixModel", "MatrixRules", "MessageLog",
    "Partitions", "Primitives", "Projections", "Queries", "Raft", "RaftSnapshots", "Simulator",
    "Sync",
]
// Other modules can neither inline nor specialize `package` declarations, even `@inlinable` ones, so
// comparing two log indexes would be a dynamic call. `-enable-testing` makes the optimizer treat the
// declarations as public. It adds no test code.
let inlinedModules: Set = [
    "KeyValue", "MatrixModel", "MatrixRules", "Primitives", "Projections", "Sync",
]
for target in package.targets where target.swiftSettings != nil {
    if inlinedModules.contains(target.name) {
        target.swiftSettings = settings + [.unsafeFlags(["-enable-testing"])]
    } else if rarelyRunModules.contains(target.name) {
        target.swiftSettings = unoptimized
    } else if variant == "test", target.path?.hasPrefix("Sources/") == true,
        !simulatedModules.contains(target.name)
    {
        target.swiftSettings = unoptimized
    }
}

// Compiling file by file makes the first build of a module a quarter slower. It pays only for the largest
// module, and for the test target that `Deploy/check --only` selects.
let selectedTests = Context.environment["WARBLER_TEST_TARGET"]
for target in package.targets
where variant == "test" && ["Homeserver", selectedTests].contains(target.name) {
    let flags = ["-no-whole-module-optimization", "-incremental", "-enable-batch-mode"]
    target.swiftSettings = unoptimized + [.unsafeFlags(flags)]
}

if let variant, ["address", "thread"].contains(variant) {
    for target in package.targets where target.path?.hasPrefix("Sources/CLibraries/") == true {
        // SwiftPM passes these flags to the C++ compiler too.
        target.cSettings = [.unsafeFlags(["-fsanitize=\(variant)"])]
    }
}

if variant == "thread" {
    let wrapped = [
        "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF",
        "$s15Synchronization12_MutexHandleV11_unlockSlowyyF", "sem_clockwait", "clone",
    ]
    package.targets.append(
        .target(
            name: "CSanitizerHooks",
            path: "Tests/Sanitizers/Hooks",
            publicHeadersPath: ".",
            linkerSettings: wrapped.map { .unsafeFlags(["-Xlinker", "--wrap=\($0)"]) }
        )
    )
    for target in programTargets {
        target.dependencies.append("CSanitizerHooks")
    }
}

// All test targets link into one program. `Deploy/check --only` keeps a single one, so that the
// program needs only that target's dependencies.
if let selectedTests { package.targets.removeAll { $0.isTest && $0.name != selectedTests } }

// `Deploy/build` names the programs that it needs, so that one build compiles them side by side.
if let programs = Context.environment["WARBLER_PROGRAMS"]?.split(separator: " ").map(String.init) {
    let needsTests = programs.contains { $0.hasSuffix(".xctest") }
    let roots = package.targets.filter {
        $0.isTest ? needsTests : $0.type == .plugin || programs.contains($0.name)
    }
    let needed = Set(roots.flatMap { [$0.name] + $0.dependencies.map(name(of:)) })
    package.targets.removeAll { !needed.contains($0.name) }
    package.products.removeAll { !needed.contains($0.name) }
}
