import Foundation
import Testing

/// Tests of the section headings in Swift files.
@Suite("Section headings")
struct HeadingTests {
    @Test("Every MARK comment has a title", arguments: [".", "../Tests"])
    func titles(directory: String) throws {
        let files = try SourceTree.files(under: directory, containing: "// MARK:")
        #expect(!files.isEmpty)
        for file in files {
            let untitled = try SourceTree.words(#"(?m)^ *(// MARK:[^A-Za-z\n]*)$"#, in: [file])
            #expect(untitled.isEmpty, "\(file) has a heading without a title")
        }
    }
}
