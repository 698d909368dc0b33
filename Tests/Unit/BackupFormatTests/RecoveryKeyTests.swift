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
        let file = try RecoveryFile(text)
        #expect(file.targets == ["/mnt/x", "s3:b/c"] && file.key.words == words)
    }

    @Test(
        "The recovery file stores the signer's key, and its explanatory text is ignored when parsing"
    )
    func file() throws {
        let signer = try BackupSigner(SecretKey([UInt8](repeating: 7, count: 32))).publicKey
        let file = RecoveryFile(try RecoveryKey(), signer: signer)
        let text = file.text(for: "example.org")
        let read = try RecoveryFile(text)
        #expect(read.signer == signer && read.key.words == file.key.words)
        #expect(try RecoveryFile(file.key.words).signer == nil)
    }

    private func sample() throws -> String {
        let signer = try BackupSigner(SecretKey([UInt8](repeating: 7, count: 32))).publicKey
        let text = RecoveryFile(try RecoveryKey(), signer: signer).text(for: "example.org")
        return RecoveryFile.text(text, naming: "far away:Büro 1", section: "type = s3\n")
    }

    @Test("A recovery file is unchanged by the encodings and the white space of editors")
    func editors() throws {
        let text = try sample()
        let windows = "\u{FEFF}" + text.replacing("\n", with: " \t\r\n")
        let pasted = text.replacing("\n", with: "\u{200B}\r  ").replacing(" ", with: "\u{A0}")
        var saved: [[UInt8]] = [Array(windows.utf8), Array(pasted.utf8)]
        saved.append(text.replacing(" ", with: "\u{A0}").utf16.map { UInt8($0) })
        for units in [text.utf16, windows.utf16] {
            saved.append(units.map(\.bigEndian).withUnsafeBytes { Array($0) })
            saved.append(units.map(\.littleEndian).withUnsafeBytes { Array($0) })
        }
        for bytes in saved { #expect(RecoveryFile.text(decoding: bytes) == text) }
        let words = try RecoveryFile(text).key.words
        for dash in ["\u{2013}", "\u{2011}", "\n"] {
            #expect(try RecoveryFile(words.replacing("-", with: dash)).key.words == words)
        }
    }

    @Test("An error in a recovery file names its line")
    func errors() throws {
        let text = try sample()
        let words = try RecoveryFile(text).key.words
        let changes: [(String, String, Int)] = [
            ("# Store", "Store", 4), (words, String(words.dropFirst()), 8),
            ("signer ", "signer x", 9), ("type =", "type", 11), ("= s3", "=\ns3", 12),
        ]
        for (old, new, line) in changes {
            let error = #expect(throws: RecoveryFile.ParseError.self) {
                try RecoveryFile(text.replacing(old, with: new))
            }
            #expect(error?.description.contains("line \(line).") == true)
        }
    }
}
