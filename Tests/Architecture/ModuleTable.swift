import Foundation

/// The modules in `Sources`, as `Package.swift` declares them.
enum ModuleTable {
    enum Kind {
        /// Deterministic code that uses no clock, threads, waiting, randomness or output.
        case pure
        /// Code that may use threads, files, sockets and clocks.
        case effectful
        /// C or C++ code with a C interface, or a part of the build. These tests do not check its sources.
        case foreign
    }

    struct Module: Sendable, Equatable {
        /// The directory, as `Group/Module`.
        let path: String
        let kind: Kind
        /// The Warbler and third-party modules that the manifest lists as direct dependencies.
        let dependencies: [String]

        init(_ path: String, _ kind: Kind, _ dependencies: [String] = []) {
            self.path = path
            self.kind = kind
            self.dependencies = dependencies
        }

        var name: String { String(path.split(separator: "/").last!) }
        var group: String { String(path.prefix { $0 != "/" }) }

        /// The toolchain modules that this module may import in addition to `Swift`.
        var system: [String] {
            let world = ["Glibc", "Musl", "Darwin", "Dispatch", "Synchronization"]
            return switch name {
            case "KeyValue", "ChangeFeeds", "Simulator": ["Synchronization"]
            // Crypto's functions take Foundation's `Data`.
            case "BackupFormat": world + ["FoundationEssentials"]
            default: kind == .effectful ? world : []
            }
        }
    }

    static var manifest: String {
        get throws {
            try String(
                contentsOf: SourceTree.root.appendingPathComponent("Package.swift"),
                encoding: .utf8
            )
        }
    }

    /// The list is empty if the manifest is unreadable, which fails the boundary tests.
    static let modules = parse((try? manifest) ?? "")

    /// Returns the modules that a manifest declares with its helper functions.
    static func parse(_ manifest: String) -> [Module] {
        let call =
            #/\b(pure|effectful|program|library|plugin|buildTool)\(\s*"([^"]+)"(?:,\s*\[([^\]]*)\])?/#
        return manifest.matches(of: call).map { match in
            let (_, function, path, list) = match.output
            let kind: Kind =
                switch function {
                case "pure": .pure
                case "library", "plugin", "buildTool": .foreign
                default: .effectful
                }
            let names = (list ?? "").matches(of: #/[\w-]+/#).map { String($0.output) }
            return Module(String(path), kind, names)
        }
    }
}
