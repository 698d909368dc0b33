import BackupFormat
import MatrixModel
import Primitives
import Testing

/// Tests the import and the checks of rclone settings.
@Suite struct RemoteSettingsTests {
    private func section(of name: String) throws -> String? {
        let dump = #"""
            {"my dav": {"type": "webdav", "pass": "p"}, "unused": {"type": "s3"},
             "secret": {"type": "crypt", "remote": "my dav:local"},
             "both": {"type": "union", "upstreams": "secret: \"my dav:a b:ro\""},
             "loop": {"type": "alias", "remote": "loop:"}, "lost": {"type": "alias", "remote": "x:"},
             "keyless": {"type": "sftp", "key_file": "/nonexistent"}}
            """#
        let limits = JSONLimits(bytes: .max, depth: 4, values: 100)
        let document = try JSONDocument(parsing: Array(dump.utf8), limits: limits)
        return try RemoteSettings.section(of: name, in: document.root)
    }

    @Test("A remote includes exactly the remotes that it refers to")
    func references() throws {
        let expected = """
            type = union
            upstreams = "target1:" "target3:a b:ro"
            1.remote = target2:local
            1.type = crypt
            2.pass = p
            2.type = webdav
            3.pass = p
            3.type = webdav

            """
        #expect(try section(of: "both") == expected)
        #expect(throws: Never.self) { try RemoteSettings(section: expected) }
        #expect(try section(of: "unknown") == nil)
        for name in ["loop", "lost", "keyless"] {
            #expect(throws: StorageError.self) { try section(of: name) }
        }
    }

    @Test(
        "Settings that lead rclone to a local path, into a loop or to global options are refused",
        arguments: [
            "remote = /a:b", "REMOTE = a", "remote = ./a:b", "remote = :local,links:/a",
            "remote = :alias,remote=a:", "type = crypt", "upstreams = :memory: \"/a b:nc\"",
            "type = combine\nupstreams = :x:=/a", "remote = target1:\n1.type = local",
            "remote = target1,type=local:\n1.type = s3", "type = local\0", "remote = target:",
            "global.password_command = id", "16.type = s3", "\u{17F}sh = id",
        ]
    )
    func refused(text: String) {
        #expect(throws: StorageError.self) { try RemoteSettings(section: text) }
    }

    @Test(
        "A remote that cannot keep the promises on erasure is readable, but refused as a new target",
        arguments: [
            ("type = box", "renews"), ("type = gcs\ntoken = t", "renews"),
            ("type = drive", "keeps deleted"),
            ("type = webdav\nvendor = nextcloud", "keeps deleted"),
            ("type = http", "read-only"), ("type = future", "not known"),
            ("type = crypt\nremote = target1:\n1.type = dropbox", "keeps deleted"),
            ("type = alias\nremote = :drive:", "connection string"),
            ("type = alias\nremote = target1,hard_delete=false:\n1.type = b2", "connection string"),
        ]
    )
    func unsuitable(text: String, reason: String) throws {
        let settings = try RemoteSettings(section: text)
        let error = #expect(throws: StorageError.self) { try settings.checkSuitsNewTarget() }
        #expect(error.map { "\($0)" }?.contains(reason) == true)
    }

    @Test("The settings for permanent deletion replace the user's own, also below a layer")
    func forced() throws {
        let text = "type = crypt\nremote = target1:\n1.type = b2\n1.hard_delete = false"
        let settings = try RemoteSettings(section: text)
        try settings.checkSuitsNewTarget()
        var files: [Int32] = []
        let variables = try settings.environment(files: &files).filter {
            $0.contains("HARD_DELETE")
        }
        #expect(variables == ["RCLONE_CONFIG_TARGET1_HARD_DELETE=true"])
    }

    @Test(
        "Only a remote without a key receives the variables of its own platform",
        arguments: [
            ("type = s3\nenv_auth = true", ["AWS"]), ("type = s3\nenv_auth = false", []),
            ("type = azureblob\nuse_msi = true", ["AZURE", "IDENTITY"]),
            ("type = google cloud storage", ["GCE", "GOOGLE"]),
            ("type = gcs\nservice_account_credentials = key", []),
        ] as [(String, [String])]
    )
    func identities(text: String, prefixes: [String]) throws {
        let names = try RemoteSettings(section: text).identityVariables
        #expect(Set(names.map { String($0.prefix { $0 != "_" }) }) == Set(prefixes))
    }
}
