import BackupFormat
import Encryption
import Testing

/// Tests the parsing of written recovery keys and the detection of typing errors.
@Suite("The written form of the recovery key")
struct RecoveryKeyTests {
    @Test("A written recovery key is parsed regardless of case, spacing and look-alike characters")
    func words() throws {
        let key = try RecoveryKey()
        let words = key.words
        #expect(words.utf8.count == 69 && words.split(separator: "-").count == 14)
        let sloppy = words.uppercased().replacing("-", with: " ").replacing("0", with: "O")
            .replacing("1", with: "l")
        let fingerprint = try key.recipient.fingerprint
        for text in [words, sloppy, "\n" + words + "\n"] {
            #expect(try RecoveryKey(text)?.recipient.fingerprint == fingerprint)
        }
    }

    @Test("A recovery key with one wrong character or the wrong length is rejected")
    func typos() throws {
        let words = Array(try RecoveryKey().words)
        for position in words.indices where words[position] != "-" {
            var other = words
            other[position] = words[position] == "7" ? "8" : "7"
            #expect(RecoveryKey(String(other)) == nil, "place \(position)")
        }
        for text in [
            "", "u", String(words.dropLast()), String(words + ["2"]), String(words + words),
        ] {
            #expect(RecoveryKey(text) == nil)
        }
    }

    @Test(
        "Backup targets are added to the recovery file, and new credentials replace the old ones"
    )
    func targets() throws {
        let words = try RecoveryKey().words
        var text = RecoveryFile.text(words, naming: "/mnt/x", section: nil)
        for secret in ["old", "new"] {
            let section = "[s3]\ntype = s3\nsecret = \(secret)\n"
            text = RecoveryFile.text(text, naming: "s3:b/c", section: section)
        }
        #expect(text == RecoveryFile.text(text, naming: "/mnt/x", section: nil))
        #expect(text.contains("remote s3 secret = new") && !text.contains("old"))
        let file = try #require(RecoveryFile(text))
        #expect(file.targets == ["/mnt/x", "s3:b/c"] && file.key.words == words)
    }

    @Test(
        "The recovery file stores the signer's key, and its explanatory text is ignored when parsing"
    )
    func file() throws {
        let signer = try BackupSigner(SecretKey([UInt8](repeating: 7, count: 32))).publicKey
        let file = RecoveryFile(try RecoveryKey(), signer: signer)
        let text = file.text(for: "example.org")
        let read = try #require(RecoveryFile(text))
        #expect(read.signer == signer && read.key.words == file.key.words)
        #expect(RecoveryFile(file.key.words)?.signer == nil)
        #expect(RecoveryFile(text.replacing("signer ", with: "signer x")) == nil)
    }
}
