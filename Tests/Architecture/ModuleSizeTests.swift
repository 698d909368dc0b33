import Testing

/// Limits the size of each module, so that a module is split before it acquires a second purpose.
@Suite("Module sizes")
struct ModuleSizeTests {
    private static let exempt = ["Core/Homeserver", "Server/Queries"]

    /// Counts the Swift lines of a module that are neither blank nor a line comment.
    private func linesOfCode(in path: String) throws -> Int {
        try SourceTree.swiftFiles(under: path).reduce(0) { total, file in
            let lines = try SourceTree.read(file).split(separator: "\n")
                .map { $0.drop(while: \.isWhitespace) }
            return total + lines.count { !$0.isEmpty && !$0.hasPrefix("//") }
        }
    }

    @Test(
        "A module has at most 8,000 lines of code",
        arguments: ModuleTable.modules.filter { !exempt.contains($0.path) }
    )
    func moduleSize(module: ModuleTable.Module) throws {
        #expect(try linesOfCode(in: module.path) <= 8_000)
    }

    @Test("The daemon's target has fewer than 1,500 lines of code")
    func daemonSize() throws {
        let lines = try linesOfCode(in: "Server/WarblerServer")
        #expect((1..<1_500).contains(lines), "Move logic from the daemon's target into a module.")
    }
}
