import NodeStorage
import Primitives
import Testing

/// Tests the creation of a data directory's identity file and the refusal of mismatched
/// directories.
@Suite("The identity file of a data directory")
struct DataDirectoryIdentityTests {
    private let identity = DataDirectoryIdentity(
        serverName: "a.example",
        partitions: 8,
        mode: "encrypted",
        level: .first
    )

    @Test("The first start writes the identity file, and a later start accepts it")
    func firstStart() throws {
        try withTemporaryDirectory { directory in
            var initialized: [String] = []
            for _ in 0..<2 { try identity.check(in: directory) { initialized.append($0) } }
            #expect(initialized == [directory])
            let text = try contents(ofFile: directory + "/identity")
            #expect(text == "warbler 9\nserver a.example\npartitions 8\nmode encrypted\nlevel 1\n")
            let stored = try DataDirectoryIdentity.read(in: directory)
            #expect(stored.serverName == "a.example")
            #expect(stored.partitions == 8)
            #expect(stored.mode == "encrypted")
        }
    }

    @Test("A changed server name, partition count or mode is refused with its own error code")
    func changedSettings() throws {
        try withTemporaryDirectory { directory in
            try identity.write(in: directory)
            for (name, partitions, mode, code) in [
                ("b.example", 8, "encrypted", ErrorCode.nodeName),
                ("a.example", 4, "encrypted", ErrorCode.nodePartitions),
                ("a.example", 8, "bench", ErrorCode.nodeBench),
            ] {
                let changed = DataDirectoryIdentity(
                    serverName: name,
                    partitions: partitions,
                    mode: mode,
                    level: .first
                )
                expectStartFailure(code) { try changed.check(in: directory) { _ in } }
            }
            try identity.check(in: directory) { _ in }
        }
    }

    @Test("A directory with a log but no identity file is refused and not changed")
    func missingFile() throws {
        try withTemporaryDirectory { directory in
            try NodeFiles.createDirectory(directory + "/log")
            try TextFile.write("", to: directory + "/log/CURRENT")
            expectStartFailure(.nodeName) { try identity.check(in: directory) { _ in } }
            let names = try entries(ofDirectory: directory)
            #expect(names == ["log"])
        }
    }

    @Test(
        "A directory of another format version is refused before any file is created",
        arguments: ["warbler 8", "warbler 90"]
    )
    func otherVersion(title: String) throws {
        try withTemporaryDirectory { directory in
            try TextFile.write(title + "\nserver a.example\n", to: directory + "/identity")
            expectStartFailure(.nodeVersion) { try NodeFiles.claimDirectory(directory) }
            let names = try entries(ofDirectory: directory)
            #expect(names == ["identity"])
        }
    }

    @Test("A release accepts only the levels in its range, and a start keeps the recorded level")
    func featureLevels() throws {
        var release = Release.current
        release.levels = FeatureLevel(2)...FeatureLevel(3)
        try withTemporaryDirectory { directory in
            for level in (1...4).map(FeatureLevel.init) {
                var stored = identity
                stored.level = level
                try stored.write(in: directory)
                let check = { try DataDirectoryIdentity.checkVersion(in: directory, for: release) }
                if release.levels.contains(level) {
                    try check()
                } else {
                    expectStartFailure(.nodeVersion, check)
                }
                try identity.check(in: directory) { _ in }
                #expect(try DataDirectoryIdentity.read(in: directory).level == level)
            }
        }
    }

    @Test("A directory of a later level is refused before any file is created")
    func laterLevel() throws {
        try withTemporaryDirectory { directory in
            try TextFile.write("warbler 9\nunknown line\nlevel 200\n", to: directory + "/identity")
            expectStartFailure(.nodeVersion) { try NodeFiles.claimDirectory(directory) }
            let names = try entries(ofDirectory: directory)
            #expect(names == ["identity"])
        }
    }

    @Test("An interrupted recovery of another format version is refused")
    func otherVersionInRecovery() throws {
        try withTemporaryDirectory { directory in
            let recovered = RecoveredDirectory.path(in: directory)
            try NodeFiles.createDirectory(recovered)
            try TextFile.write("warbler 4\n", to: recovered + "/identity")
            expectStartFailure(.nodeVersion) { try NodeFiles.claimDirectory(directory) }
        }
    }
}
