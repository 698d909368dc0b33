import Foundation

/// The source files of the checkout from which the tests were built.
enum SourceTree {
    static let root = URL(fileURLWithPath: #filePath)
        .deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()
    static let sources = root.appendingPathComponent("Sources").resolvingSymlinksInPath()
    private static let sourcesPath = sources.path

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

    /// Returns the sorted paths of the Swift files and schemas in a directory, relative to `Sources`.
    static func sourceFiles(under directory: String) -> [String] {
        entries(under: directory).filter { $0.hasSuffix(".swift") || $0.hasSuffix(".schema") }
    }

    /// Returns the sorted paths of the text files in a directory, relative to `Sources`.
    static func textFiles(under directory: String) -> [String] {
        entries(under: directory).filter { (try? read($0)) != nil }
    }

    private static func entries(under directory: String) -> [String] {
        let base = sources.appendingPathComponent(directory)
        guard let walk = FileManager.default.enumerator(atPath: base.path) else { return [] }
        return walk.compactMap { $0 as? String }.sorted().map { "\(directory)/\($0)" }
    }

    /// Returns the sorted paths of the source files in a directory that contain `text`.
    static func files(under directory: String, containing text: String) throws -> [String] {
        try sourceFiles(under: directory).filter { try read($0).containsBytes(of: text) }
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
        try String(contentsOfFile: "\(sourcesPath)/\(file)", encoding: .utf8)
    }
}

/// Searches that compare bytes. Comparing characters takes seconds for each pass over the sources.
extension String {
    func containsBytes(of text: String) -> Bool { strstr(self, text) != nil }

    /// Returns the offset of the next of these ASCII characters, or the offset of the string's end.
    func byteOffset(ofAny characters: String, from start: Int) -> Int {
        withCString { start + Int(strcspn($0 + start, characters)) }
    }

    /// All lines, including empty ones.
    var lines: [String] {
        var (lines, start) = ([String](), 0)
        while start <= utf8.count {
            let end = byteOffset(ofAny: "\n", from: start)
            let first = utf8.index(startIndex, offsetBy: start)
            lines.append(String(self[first..<utf8.index(startIndex, offsetBy: end)]))
            start = end + 1
        }
        return lines
    }
}
