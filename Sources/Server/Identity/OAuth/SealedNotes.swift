package import Encryption
import MatrixModel
package import Primitives

/// What clients and browsers carry for the servers, which keep none of it: sealed, so that nobody reads or changes
/// it, and each note with an end. Every node opens what another one wrote.
package struct SealedNotes: Sendable {
    package struct Note: Sendable {
        package let content: [UInt8]
        package let endsAt: WallTime
    }

    private let key: SecretKey

    /// Derives the envelope key. An envelope can be opened only with the same label and number.
    package init(key: SecretKey, for label: KeyDerivationLabel, number: UInt64? = nil) {
        self.key = key.expanded(for: label, number: number)
    }

    /// - Parameter nonce: 12 fresh random bytes.
    package func seal(_ content: [UInt8], until end: WallTime, nonce: [UInt8]) -> String {
        var writer = ByteWriter(reserving: 8 + content.count)
        writer.u64(end.milliseconds)
        writer.raw(content)
        let sealed = Cipher.sealGCM(key: key, nonce: nonce, aad: [], writer.bytes)
        return Base64.encode(nonce + sealed, urlSafe: true)
    }

    /// Nil for what is none of ours, and for what is over.
    package func open(_ text: some Collection<UInt8>, now: WallTime) -> Note? {
        guard let bytes = Base64.decode(text, urlSafe: true), bytes.count > Cipher.nonceCount,
            let opened = try? Cipher.openGCM(
                key: key,
                nonce: Array(bytes.prefix(Cipher.nonceCount)),
                aad: [],
                bytes.dropFirst(Cipher.nonceCount)
            )
        else { return nil }
        var reader = ByteReader(opened)
        guard let end = try? WallTime(milliseconds: reader.u64()), end >= now else { return nil }
        return Note(content: Array(reader.rest()), endsAt: end)
    }
}
