import Foundation

/// A minimal parser of `Package.swift` that finds the dependencies of each target for the boundary
/// tests.
enum PackageManifest {
    /// The manifest's constants for package products, with the modules that each provides.
    static let products = [
        "crypto": ["Crypto"], "logging": ["Logging"], "arguments": ["ArgumentParser"],
        "tls": ["NIOSSL"],
        "outgoing": ["NIOCore", "NIOPosix", "NIOHTTP1", "NIOSSL"],
        "sockets": ["NIOCore", "NIOPosix", "NIOTLS", "NIOSSL"],
        "nio": ["NIOCore", "NIOPosix", "NIOTLS", "NIOSSL", "NIOHTTP2", "NIOHPACK"],
    ]

    static func read() throws -> String {
        let path = SourceTree.root.appendingPathComponent("Package.swift")
        return try String(contentsOf: path, encoding: .utf8)
    }

    /// Returns the modules that the target at `Sources/<path>` may import, or nil if there is no
    /// such target.
    static func dependencies(of path: String, in manifest: String) -> Set<String>? {
        let parts = path.split(separator: "/").map(String.init)
        let (group, name) = (parts[0], parts[1])
        let helper = #"(?:pure|effectful)\(\s*""# + name + #"",\s*in: ""# + group + #"""#
        let plain =
            #"\.(?:executableTarget|target)\(\s*name: "[\w-]+",\s*(?:dependencies: (\[[^\]]*\]),\s*)?"#
            + #"path: "Sources/"# + path + #"""#
        if let match = firstMatch(helper + #"(?:,\s*([^)]*))?\)"#, in: manifest)
            ?? firstMatch(plain, in: manifest)
        {
            return names(in: match)
        }
        return nil
    }

    /// Returns the first capture group of the first match, or an empty string if that group did not
    /// match.
    private static func firstMatch(_ pattern: String, in text: String) -> String? {
        guard let expression = try? NSRegularExpression(pattern: pattern),
            let match = expression.firstMatch(
                in: text,
                range: NSRange(text.startIndex..., in: text)
            )
        else { return nil }
        return Range(match.range(at: 1), in: text).map { String(text[$0]) } ?? ""
    }

    /// Converts a list such as `["Raft", logging] + nio` to a set of module names.
    private static func names(in list: String) -> Set<String> {
        var result: Set<String> = []
        for word in list.split(whereSeparator: { !$0.isLetter && !$0.isNumber && $0 != "\"" }) {
            if word.hasPrefix("\"") {
                result.insert(word.trimmingCharacters(in: ["\""]))
            } else {
                result.formUnion(products[String(word)] ?? ["unknown \(word)"])
            }
        }
        return result
    }
}
