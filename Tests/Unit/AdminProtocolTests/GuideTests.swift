import AdminProtocol
import Testing

@Suite("Installed guides")
struct GuideTests {
    private let directory =
        "/" + "\(#filePath)".split(separator: "/").dropLast(4).joined(separator: "/") + "/Specs"

    @Test(
        "A name, a path and a relative link select the same page",
        arguments: ["BackUp", "HowTo/BackUp", "Reference/../HowTo/BackUp.md", "../HowTo/BackUp.md"]
    )
    func lookup(name: String) throws {
        let guide = try Guide(named: name, in: directory)
        #expect(guide.folder == "HowTo/" && guide.markdown.contains("warbler backup start"))
    }

    @Test(
        "A name selects no file outside the directory and no other type of file",
        arguments: [
            "../Tests/Benchmarks/README", "HowTo/../../Tests/Benchmarks/README.md",
            "Images/Console.png\0", "HowTo", "",
        ]
    )
    func confinement(name: String) {
        #expect(throws: AdminFailure.self) { try Guide(named: name, in: directory) }
    }

    @Test("A section ends before the next heading of its level")
    func section() throws {
        let runbook = try Guide(named: "Runbook", in: directory)
        let text = try #require(runbook.section("warblernodedown"))
        #expect(text.hasPrefix("### WarblerNodeDown\n\n**Warning") && !text.contains("\n##"))
        #expect(runbook.section("missing") == nil)
    }
}
