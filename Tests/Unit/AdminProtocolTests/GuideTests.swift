import AdminProtocol
import Testing

@Suite("Installed guides")
struct GuideTests {
    private let directory =
        "/" + "\(#filePath)".split(separator: "/").dropLast(4).joined(separator: "/") + "/Specs"

    @Test(
        "A name or a path in any letter case selects the whole page, even if the page has moved",
        arguments: [
            "BackUp", "backup", "back up", "Recover/BackUp", "Reference/../recover/BACKUP.md",
            "HowTo/BackUp.md", "BackUp#xylophone",
        ]
    )
    func exactName(name: String) throws {
        let found = try GuideLookup(name, in: directory)
        #expect(found.guide.path == "Recover/BackUp" && found.guide.folder == "Recover/")
        #expect(found.matches.isEmpty && found.markdown + "\n" == found.guide.markdown)
    }

    @Test(
        "A name selects the English page, and a path selects the translation",
        arguments: [
            ("README", "README"), ("QuickStart", "Start/QuickStart"),
            ("zh-CN/QuickStart", "zh-CN/QuickStart"),
        ]
    )
    func translation(name: String, path: String) throws {
        #expect(try GuideLookup(name, in: directory).guide.path == path)
    }

    @Test("A section includes its subsections and ends before the next heading of its level")
    func section() throws {
        let entry = try GuideLookup("runbook#WarblerNodeDown", in: directory).markdown
        #expect(entry.hasPrefix("### WarblerNodeDown\n\n**Warning") && !entry.contains("\n##"))
        let group = try GuideLookup("Runbook#cluster", in: directory).markdown
        #expect(group.contains(entry) && !group.contains("\n## "))
    }

    @Test(
        "Words, old page names and old anchors lead to the section about their topic",
        arguments: [
            ("replacing failed nodes", "Operate/Nodes#replace-a-failed-node"),
            ("ReplaceFailedNode", "Operate/Nodes#replace-a-failed-node"),
            ("HowTo/ReplaceFailedNode.md", "Operate/Nodes#replace-a-failed-node"),
            ("RecoverFromQuorumLoss", "Recover/Failures#recover-from-quorum-loss"),
            ("ConfigureLDAP", "People/SignIn#configure-ldap"),
            ("AddressLimits", "Reference/Configuration#address-limits"),
            ("Monitor#doctor", "Operate/Monitor#run-the-doctor"),
            ("WarblerDiskFull", "Reference/Runbook#warblerdiskfull"),
            ("e-log-diverged", "Reference/ErrorCodes#e-log-diverged"),
        ]
    )
    func search(words: String, reference: String) throws {
        let found = try GuideLookup(words, in: directory)
        #expect(found.matches.first?.reference == reference && found.matches.count <= 5)
        #expect(try found.markdown == GuideLookup(reference, in: directory).markdown)
    }

    @Test("A search finds Chinese words, which have no spaces between them")
    func chinese() throws {
        #expect(try GuideLookup("备份", in: directory).guide.folder == "zh-CN/")
    }

    @Test(
        "A name selects no format, no file outside the directory and no other type of file",
        arguments: [
            "../Tests/Benchmarks/README", "Recover/../../Tests/Benchmarks/README.md",
            "Images/Console.png", "Images/Console.png\0", "Formats/Keyspace", "Keyspace",
        ]
    )
    func confinement(name: String) {
        let path = (try? GuideLookup(name, in: directory))?.guide.path ?? ""
        #expect(!["Tests/", "Images/", "Formats/"].contains { path.contains($0) })
    }

    @Test(
        "A query without a match, without words or above the length limit is refused",
        arguments: ["xylophone", "", "#", "..", "\0", "the", String(repeating: "node ", count: 41)]
    )
    func refusal(query: String) {
        #expect(throws: AdminFailure.self) { try GuideLookup(query, in: directory) }
    }

    @Test("The error for a missing manual names its directory")
    func missingManual() {
        let failure = #expect(throws: AdminFailure.self) {
            try GuideLookup("README", in: directory + "/Missing")
        }
        #expect(failure?.message.contains("/Specs/Missing") == true)
    }
}
