import Foundation
import KeyValue
import Primitives
import RocksKeyValue
import Testing

/// Golden bytes produced by an independent implementation of
/// Specs/Formats/EncryptedFile.md, with the key of epoch 1 and the store ID of
/// `keyring()`. They must decrypt for as long as version 1 is supported.
@Suite("Encrypted files of version 1 remain readable")
struct GoldenTests {
    @Test("A database opens with a golden CURRENT file that names MANIFEST-000001")
    func database() throws {
        let scratch = try Scratch()
        defer { scratch.remove() }
        var store = try scratch.open(keyring(authenticates: false))
        try store.write(WriteBatch([("a", "1")]), sync: true)
        try store.close()
        let manifest = try #require(
            try scratch.files().keys.first { $0.hasPrefix("MANIFEST-") }
        )
        try FileManager.default.moveItem(
            atPath: scratch("db/" + manifest),
            toPath: scratch("db/MANIFEST-000001")
        )
        let current =
            Self.header(
                tag: "d612a885e150dbfedc562159e700c7dc3832890b53ad1c824ae34fabc41da960",
                fileClass: 3
            )
            + Self.unhex("0ff5221450a7f585a9e7c2ffab6ec99c")
        try writeFile(scratch("db/CURRENT"), current)
        store = try scratch.open(keyring(authenticates: false))
        #expect(try store.keys() == ["a"])
        try store.close()
    }

    private static func header(tag: String, fileClass: UInt8) -> [UInt8] {
        var header = unhex("57424c454e433100" + "0001" + "0001" + "00000001")
        header += [UInt8](repeating: 7, count: 16)
        header += 100..<132 as Range<UInt8>
        header += unhex("0000018bcfe56800") + [fileClass] + [UInt8](repeating: 0, count: 23)
        header += unhex(tag)
        return header + [UInt8](repeating: 0, count: 4096 - 128)
    }

    private static func unhex(_ hex: String) -> [UInt8] {
        hexadecimalBytes(hex)!
    }
}
