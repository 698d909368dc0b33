import Glibc
import Platform
import Testing

@Suite("Following a log file")
struct FileTailTests {
    @Test("The reader continues after a rename and a truncation, but refuses a link")
    func rotation() throws {
        let directory = TemporaryDirectory()
        let path = directory.file("log")
        directory.write("log", Array("first\n".utf8))
        var tail = try FileTail(path)
        try #require(rename(path, path + ".1") == 0)
        directory.write("log", Array("after the rename\n".utf8))
        var lines: [String] = []
        for _ in 0..<3 { lines += try tail.readLines() }
        directory.write("log", Array("shorter\n".utf8))
        lines += try tail.readLines()
        #expect(lines == ["first", "after the rename", "shorter"])

        try removeFile(path)
        try #require(symlink(directory.file("log.1"), path) == 0)
        let linked = try? tail.readLines()
        #expect(linked == nil)
        #expect(throws: SystemFailure.self) { _ = try openForAppending(directory.file("log")) }
    }
}
