import Foundation
import Testing

@Suite("Actions")
struct ActionTests {
    @Test("Every command that `warbler` sends or a node answers names its action")
    func commands() throws {
        let rules = "Server/AdminAPI/CommandRule.swift"
        let named = try SourceTree.words(#""([a-z.-]+)": \.init\("#, in: [rules])
        let sent = try SourceTree.words(
            #"\bcall\w*\(\s*"([a-z.-]+)""#,
            in: SourceTree.swiftFiles(under: "Tools/WarblerCLI")
        )
        let answered = try SourceTree.words(
            #"case "([a-z.-]+)":"#,
            in: [
                "Server/AdminAPI/AdminCommands.swift",
                "Server/NodeRuntime/Cluster/ClusterView.swift",
            ]
        )
        #expect(sent.count > 40 && answered.count > 40)
        #expect(sent.union(answered).subtracting(named).isEmpty)
    }

    @Test("No route is added without its action")
    func routes() throws {
        let files = SourceTree.swiftFiles(under: "Server")
        let third = try SourceTree.words(#"[rR]outer\.add\([^,]+,[^,]+,\s*(\w+:?)"#, in: files)
        #expect(third == ["for:"])
    }
}
