import Foundation

/// The source files of the checkout from which the tests were built.
enum SourceTree {
    static let root = URL(fileURLWithPath: #filePath)
        .deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()
    static let sources = root.appendingPathComponent("Sources").resolvingSymlinksInPath()

    /// Returns `Group/Module` for every module directory that contains a source file in any
    /// language.
    static func modules() throws -> Set<String> {
        let files = FileManager.default
        var result: Set<String> = []
        for group in try files.contentsOfDirectory(atPath: sources.path) {
            let directory = sources.appendingPathComponent(group)
            for module in try files.contentsOfDirectory(atPath: directory.path) {
                let path = directory.appendingPathComponent(module).path
                let names = files.enumerator(atPath: path)?.compactMap { $0 as? String } ?? []
                let isModule = names.contains { name in
                    [".swift", ".c", ".cpp"].contains { name.hasSuffix($0) }
                }
                if isModule { result.insert("\(group)/\(module)") }
            }
        }
        return result
    }

    /// Returns the sorted paths of the Swift files in a directory, relative to `Sources`.
    static func swiftFiles(under directory: String) -> [String] {
        let base = sources.appendingPathComponent(directory)
        guard let walk = FileManager.default.enumerator(atPath: base.path) else { return [] }
        return walk.compactMap { $0 as? String }.filter { $0.hasSuffix(".swift") }.sorted()
            .map { "\(directory)/\($0)" }
    }

    /// Returns the text of the pattern's first capture group for every match in the files.
    static func words(_ pattern: String, in files: [String]) throws -> Set<String> {
        let expression = try NSRegularExpression(pattern: pattern)
        var found: Set<String> = []
        for file in files {
            let source = try read(file)
            let whole = NSRange(source.startIndex..., in: source)
            for match in expression.matches(in: source, range: whole) {
                found.insert(String(source[Range(match.range(at: 1), in: source)!]))
            }
        }
        return found
    }

    static func read(_ file: String) throws -> String {
        try String(contentsOf: sources.appendingPathComponent(file), encoding: .utf8)
    }
}
