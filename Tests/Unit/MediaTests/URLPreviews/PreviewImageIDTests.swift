import Encryption
import Media
import Primitives
import Testing

@Suite("Media IDs of preview images")
struct PreviewImageIDTests {
    /// Computed with Python from the format description, not with the code under test.
    private let golden =
        "AUob6vjYYdWX9jw3cUmHFBQTxl8thFv1srE4KUgbD3_zJTADVohFPFNmJ3t46xUfExBRKl19q3g0dg"
    private let ids = PreviewImageID(key: SecretKey(Array(UInt8(0)..<32)))
    private let url = NetworkURL("https://example.org/a.png")

    private func start(ofDay day: UInt64) -> WallTime { WallTime(milliseconds: day * 86_400_000) }

    @Test("An ID has the documented encoding and is the same throughout a day")
    func encoding() throws {
        let url = try #require(url)
        #expect(ids.seal(url, at: start(ofDay: 20_000)) == golden)
        #expect(ids.seal(url, at: start(ofDay: 20_001).subtracting(milliseconds: 1)) == golden)
    }

    @Test("An ID is valid until the end of the seventh day after it was issued")
    func expiry() {
        #expect(ids.open(golden, at: start(ofDay: 20_008).subtracting(milliseconds: 1)) == url)
        #expect(ids.open(golden, at: start(ofDay: 20_008)) == nil)
    }

    @Test("A modified or shortened ID, and the ID of another server, are rejected")
    func forgeries() throws {
        let (bytes, time) = (
            try #require(Base64.decode(golden, urlSafe: true)), start(ofDay: 20_000)
        )
        for index in bytes.indices {
            var modified = bytes
            modified[index] ^= 1
            #expect(ids.open(Base64.encode(modified, urlSafe: true), at: time) == nil)
            #expect(ids.open(Base64.encode(Array(bytes[..<index]), urlSafe: true), at: time) == nil)
        }
        #expect(PreviewImageID(key: SecretKey(Array(UInt8(1)..<33))).open(golden, at: time) == nil)
    }
}
