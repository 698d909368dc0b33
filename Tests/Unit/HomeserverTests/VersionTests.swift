import Primitives
import Testing

/// A versioned layout whose first version lacked a field.
private struct Sample: Versioned {
    static var version: UInt8 { 2 }
    var text: String
    var isLoud: Bool

    init(text: String, isLoud: Bool) {
        self.text = text
        self.isLoud = isLoud
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(text)
        writer.bool(isLoud)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        text = try reader.string()
        isLoud = try reader.bool()
    }

    init(from reader: inout ByteReader, version: UInt8) throws(DecodeError) {
        self.init(text: try reader.string(), isLoud: false)
    }
}

/// Tests that versioned layouts read older versions and reject unknown versions.
@Suite("Versioned layouts")
struct VersionTests {
    private func read(_ version: UInt8, _ bytes: [UInt8]) throws(DecodeError) -> Sample {
        var reader = ByteReader(bytes)
        let sample = try Sample.read(version, from: &reader)
        try reader.expectEnd()
        return sample
    }

    @Test("A layout is written in its latest version and remains readable in its first")
    func second() throws {
        #expect(try read(1, [2, 0x68, 0x69]) == Sample(text: "hi", isLoud: false))
        let now = Sample(text: "hi", isLoud: true)
        var writer = ByteWriter()
        now.encode(into: &writer)
        #expect(writer.bytes == [2, 0x68, 0x69, 1])
        #expect(try read(2, writer.bytes) == now)
    }

    @Test("Decoding an unknown layout version fails and reports the version", arguments: [0, 3])
    func unknown(version: UInt8) {
        #expect(throws: DecodeError.unknownVersion(UInt64(version))) {
            try read(version, [2, 0x68, 0x69, 1])
        }
    }
}
