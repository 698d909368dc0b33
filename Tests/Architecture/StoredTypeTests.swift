import Foundation
import Testing

/// Checks the steps for a new table, row, fact or command that the compiler cannot enforce.
@Suite("Stored types")
struct StoredTypeTests {
    private let schemas = SourceTree.sourceFiles(under: ".").filter { $0.hasSuffix(".schema") }

    @Test("Keyspace.md or Audit.md lists every table with its number")
    func tables() throws {
        let text = try ["Keyspace", "Audit"].map {
            try SourceTree.read("../Specs/Formats/\($0).md")
        }
        .joined()
        let missing = try SourceTree.words(#"(?m)^table 0x(\w+ \w+)"#, in: schemas).filter {
            let (number, name) = ($0.prefix(2), $0.dropFirst(3))
            return !text.contains("\(number)` | `\(name)` |")
                && !text.contains("`\(number)` \(name) |")
        }
        #expect(missing == ["FC testMarker"])
    }

    /// The check compares names, so it cannot detect a test that lacks golden bytes.
    @Test("Every row of the state store has a test")
    func rows() throws {
        let files = SourceTree.sourceFiles(under: "../Tests/Unit/HomeserverTests")
        let tested = try SourceTree.words(#"\b([A-Z]\w+)"#, in: files)
        let modules = ["Core/Homeserver", "Store/Projections"].flatMap(SourceTree.sourceFiles)
        let rows = try SourceTree.words(#"(?m)^row (\w+)"#, in: modules).union(
            SourceTree.words(
                #"(?m)^(?:package )?(?:struct|fact \d+) (\w+):[^{\n]*\bRow\b"#,
                in: modules
            )
        )
        #expect(rows.count > 50 && rows.subtracting(tested) == [], "see GoldenRowTests.swift")
    }

    /// The check compares names, so it cannot detect ciphertext under another name.
    @Test("Every field for ciphertext is sealed, so that the simulator checks its nonce")
    func ciphertext() throws {
        let fields = try SourceTree.words(
            #"(?m)^ +((?:sealed|encrypted|ciphertext)\w*: \[UInt8\].*)"#,
            in: schemas.filter { $0.contains("/Homeserver/") }
        )
        // An integration's settings have a random nonce, and are encrypted outside of the log.
        let unsealed = fields.filter { !$0.contains(" as sealed") }.map { $0.prefix { $0 != ":" } }
        #expect(unsealed == ["encryptedSettings"])
    }

    @Test("Only the listed files contain hand-written decoders")
    func decoders() throws {
        let files = try SourceTree.files(under: ".", containing: "init(from reader:")
            .filter { !$0.contains("/schema-compiler/") }
        let found = try files.flatMap { file in
            try SourceTree.read(file).matches(of: #/init\(from reader:[^{}\n]*\s*\{/#).map { _ in
                String(file.dropFirst(2))
            }
        }
        let listed = try SourceTree.read("../Tests/Architecture/hand-written-decoders.txt").lines
            .filter { !$0.isEmpty && !$0.hasPrefix("#") }
        #expect(found == listed, "declare the format in a schema, as Schemas.md describes")
        #expect(listed.count <= 60)
    }
}
