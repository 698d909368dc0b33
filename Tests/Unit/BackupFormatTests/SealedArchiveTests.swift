import BackupFormat
import Encryption
import Glibc
import Testing

/// Tests the encryption and signatures of archives, and the verification of signed reports.
@Suite("Archive encryption")
struct SealedArchiveTests {
    private static let servers = SecretKey([UInt8](repeating: 1, count: 32))
    private let signer = BackupSigner(SecretKey([UInt8](repeating: 2, count: 32)))

    private func write(
        for recovery: RecoveryKey,
        and servers: SecretKey?,
        _ body: (String) throws -> Void
    ) throws {
        let path = "/tmp/warbler-archive-\(getpid())-\(UInt64.random(in: 0 ... .max))"
        defer { unlink(path) }
        var writer = try ArchiveWriter(
            path,
            for: recovery.recipient,
            and: servers,
            signedBy: signer
        )
        try writer.write([1, 2, 3])
        try writer.finish([4])
        try body(path)
    }

    private func frames(_ path: String, _ key: ArchiveCredentials.Key) throws -> [[UInt8]] {
        var reader = try ArchiveReader(
            path,
            with: ArchiveCredentials(key, signer: signer.trust)
        )
        var found: [[UInt8]] = []
        while let frame = try reader.next() { found.append(frame) }
        return found
    }

    private func expect(_ path: String, _ key: ArchiveCredentials.Key, _ wanted: [[UInt8]]) throws {
        let found = try frames(path, key)
        #expect(found == wanted)
    }

    @Test(
        "An archive decrypts with the recovery key, with the server key if included, and with no other key"
    )
    func entryKeys() throws {
        let recovery = try RecoveryKey()
        try write(for: recovery, and: Self.servers) { path in
            try expect(path, .recovery(recovery), [[1, 2, 3], [4]])
            try expect(path, .servers([Self.servers]), [[1, 2, 3], [4]])
            #expect(throws: ArchiveError.self) {
                _ = try frames(path, .servers([SecretKey([UInt8](repeating: 3, count: 32))]))
            }
            let other = try RecoveryKey()
            #expect(throws: ArchiveError.self) { _ = try frames(path, .recovery(other)) }
        }
    }

    @Test("Servers verify the signature of an archive that only the recovery key can decrypt")
    func sealed() throws {
        let recovery = try RecoveryKey()
        try write(for: recovery, and: nil) { path in
            try expect(path, .recovery(recovery), [[1, 2, 3], [4]])
            try expect(path, .servers([Self.servers]), [[], []])
            let file = fopen(path, "r+")
            fseek(file, -80, SEEK_END)
            let byte = fgetc(file)
            fseek(file, -80, SEEK_END)
            fputc(byte ^ 1, file)
            fclose(file)
            #expect(throws: ArchiveError.self) { _ = try frames(path, .servers([Self.servers])) }
        }
    }
}

@Suite("Signed reports")
struct SignedPageTests {
    @Test("A signed report verifies with any line ending and fails if its text changes")
    func genuine() throws {
        let signer = BackupSigner(SecretKey([UInt8](repeating: 2, count: 32)))
        let page = try SignedReport.sign("All is well.\nSignature: none yet\n", by: signer)
        let key = try signer.trust
        #expect(SignedReport.isGenuine(page, of: key))
        #expect(SignedReport.isGenuine(page.replacing("\n", with: "\r\n"), of: key))
        #expect(!SignedReport.isGenuine(page.replacing("well", with: "bad"), of: key))
        #expect(!SignedReport.isGenuine("All is well.\n", of: key))
    }
}
