import Foundation
import Testing

/// Tests that no route is added without an action.
@Suite("Actions")
struct ActionTests {
    @Test("No route is added without its action")
    func routes() throws {
        let files = SourceTree.swiftFiles(under: "Server")
        let third = try SourceTree.words(#"[rR]outer\.add\([^,]+,[^,]+,\s*(\w+:?)"#, in: files)
        #expect(third == ["for:"])
    }
}
