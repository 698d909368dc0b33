import Configuration
import Glibc
import Testing

@Suite struct SecretFileTests {
    private static let saved: [[UInt8]] = [
        Array("pä ss".utf8), Array("\u{FEFF}pä ss\r\n".utf8), Array(" pä ss \t\nnote".utf8),
        "\u{FEFF}pä ss\r\n".utf16.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] },
    ]

    @Test("A secret is the same however an editor has saved its file", arguments: saved)
    func editors(bytes: [UInt8]) throws {
        var name = Array("/tmp/warbler-secret-XXXXXX".utf8CString)
        let file = mkstemp(&name)
        defer { close(file) }
        unlink(name)
        #expect(write(file, bytes, bytes.count) == bytes.count)
        #expect(try Secret(file: "/proc/self/fd/\(file)").revealed == "pä ss")
    }
}
