import AdminProtocol
import Doctor
import MatrixModel
import Testing

@Suite("Doctor")
struct DoctorTests {
    @Test("Check IDs are unique")
    func uniqueIDs() {
        #expect(Set(DoctorCheck.ids).count == DoctorCheck.ids.count)
    }

    @Test(
        "The status is the highest severity, and is unknown if a check was skipped without findings",
        arguments: [
            ([], false, .ok), ([], true, .unknown), ([.warning], true, .warning),
            ([.warning, .critical], true, .critical),
        ] as [([DoctorResponse.Severity], Bool, DoctorResponse.Status)]
    )
    func status(
        found: [DoctorResponse.Severity],
        skips: Bool,
        expected: DoctorResponse.Status
    )
        throws
    {
        let notRun = DoctorResponse.Skipped(id: "b", title: "B", reason: "R")
        let report = DoctorResponse(
            node: nil,
            findings: found.map {
                .init(id: "a", title: "A", severity: $0, evidence: "E", fix: "F")
            },
            skipped: skips ? [notRun] : [],
            notApplicable: [notRun],
            passed: []
        )
        let received = try JSONValue(encoding: report).decode(DoctorResponse.self, isReply: true)
        #expect(received.status == expected)
        #expect(received.findings.map(\.severity) == found)
    }

    @Test(
        "A path belongs to the last mount on its longest mounted prefix",
        arguments: [
            ("/etc", "ext4"), ("/srv/data", "tmpfs"), ("/srv/data/log", "tmpfs"),
            ("/srv/database", "ext4"), ("/mnt/old disk/x", "nfs4"),
        ]
    )
    func mounts(path: String, type: String) {
        let table = MountTable(
            #"""
            21 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw
            22 21 8:2 / /srv/data rw - xfs /dev/sda2 rw
            23 22 0:30 / /srv/data rw shared:2 master:1 - tmpfs  rw,size=1024k
            24 21 0:31 / /mnt/old\040disk rw - nfs4 files:/export rw
            25 21 0:32 / /etc rw - truncated
            """#
        )
        #expect(table.mount(of: path)?.type == type)
    }

    @Test(
        "A wildcard in a certificate stands for exactly one label",
        arguments: [
            ("Chat.Example.org", "chat.example.org", true),
            ("example.org", "chat.example.org", false),
            ("*.example.org", "chat.example.org", true), ("*.example.org", "example.org", false),
            ("*.example.org", "a.chat.example.org", false),
        ]
    )
    func certificateNames(name: String, host: String, isCovered: Bool) {
        #expect(DoctorCheck.certificateName(name, covers: host) == isCovered)
    }

    @Test("A support bundle omits the text of an unknown field at any depth")
    func bundleStatus() {
        let status: JSONValue = [
            "ready": true, "version": "1.0", "new": [["count": 2, "names": ["alice"]]],
        ]
        let expected: JSONValue = [
            "ready": true, "version": "1.0", "new": [["count": 2, "names": ["[omitted]"]]],
        ]
        #expect(SupportBundle.filtered(status: status) == expected)
    }

    @Test(
        "A support bundle keeps only numbers, sizes, flags and empty values of an unknown setting",
        arguments: [
            ("12", true), ("0.2", true), ("64 MiB", true), ("false", true), ("null", true),
            ("[]", true), (#""12""#, false), ("alice", false), (#"["10.0.0.1"]"#, false),
            ("10.0.0.1", false), ("alice MiB", false),
        ]
    )
    func bundleSettings(value: String, isKept: Bool) {
        let settings = SupportBundle.filtered(settings: [("new.setting", value)])
        #expect(settings["new.setting"]?.string == (isKept ? value : "[omitted]"))
    }
}
