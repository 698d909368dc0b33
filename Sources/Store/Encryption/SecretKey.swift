internal import CCipher
internal import Primitives

/// A 32-byte secret in a slot outside the Swift heap. The slot is excluded from core dumps, locked
/// in memory if the limit allows, and zeroed with its last reference.
///
/// The key cannot be printed, reflected, hashed or encoded. Access is explicit, through
/// `withUnsafeBytes` or `exposedBytes`. Copies share the slot.
package struct SecretKey: Sendable, CustomStringConvertible, CustomReflectable {
    package static let count = 32
    private let slot: SecretSlot

    /// Copies 32 bytes into a new slot. The owner of the source should wipe it.
    package init(_ bytes: ArraySlice<UInt8>) {
        precondition(
            bytes.count == SecretKey.count,
            "the key has \(bytes.count) bytes instead of 32"
        )
        slot = SecretSlot()
        bytes.withUnsafeBytes {
            slot.address.copyMemory(from: $0.baseAddress!, byteCount: $0.count)
        }
    }

    package init(_ bytes: [UInt8]) { self.init(bytes[...]) }

    /// Generates a key with `random` and wipes the temporary array.
    package init(drawnBy random: (Int) -> [UInt8]) {
        var bytes = random(SecretKey.count)
        defer { Cipher.wipe(&bytes) }
        self.init(bytes)
    }

    /// A key that a libcrypto call writes straight into the slot.
    init(_ fill: (UnsafeMutablePointer<UInt8>) -> Int32) {
        slot = SecretSlot()
        let done = fill(slot.address.assumingMemoryBound(to: UInt8.self))
        precondition(done == 1, "a libcrypto call failed")
    }

    package func withUnsafeBytes<Result, Failure: Error>(
        _ body: (UnsafeRawBufferPointer) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try body(UnsafeRawBufferPointer(start: slot.address, count: SecretKey.count))
    }

    /// A copy on the Swift heap, for APIs that need an array. Pass it to `Cipher.wipe` after use.
    package var exposedBytes: [UInt8] { withUnsafeBytes { Array($0) } }

    /// Calls `body` with a copy of the key and then wipes the copy. `body` must not retain it.
    package func withExposedBytes<Result, Failure: Error>(
        _ body: ([UInt8]) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        var bytes = exposedBytes
        defer { Cipher.wipe(&bytes) }
        return try body(bytes)
    }

    /// Derives a key with HKDF-Expand (RFC 5869), using this key as the pseudorandom key.
    ///
    /// - Parameter number: A parameter that follows the label as eight big-endian bytes.
    package func expanded(for label: KeyDerivationLabel, number: UInt64? = nil) -> SecretKey {
        let context = number.map { Swift.withUnsafeBytes(of: $0.bigEndian) { Array($0) } }
        return expanded(for: label, context: context ?? [])
    }

    /// Derives a key with HKDF-Expand. The `info` input is `label`, followed by `context`.
    func expanded(for label: KeyDerivationLabel, context: [UInt8]) -> SecretKey {
        let info = label.bytes + context
        return withUnsafeBytes { prk in
            SecretKey { out in
                info.withUnsafeBytes {
                    warbler_hkdf_expand(
                        prk.baseAddress!.assumingMemoryBound(to: UInt8.self),
                        $0.baseAddress,
                        $0.count,
                        nil,
                        0,
                        out,
                        SecretKey.count
                    )
                }
            }
        }
    }

    /// An identifier that does not reveal the key. It is derived with HKDF under a dedicated label.
    package var fingerprint: KeyFingerprint {
        let derived = Cipher.derive(from: self, for: .keyFingerprint)
        return .init(
            derived.withUnsafeBytes { Digest(of: Array($0)).bytes.prefix(KeyFingerprint.count) }
        )
    }

    package func isSame(as other: SecretKey) -> Bool {
        warbler_equal(slot.address, other.slot.address, SecretKey.count) == 1
    }

    package var description: String { "(secret)" }
    package var customMirror: Mirror { Mirror(self, children: []) }
}

/// An eight-byte identifier of a key that is safe to display, log and compare.
package struct KeyFingerprint: Hashable, Sendable, CustomStringConvertible {
    package static let count = 8
    package let bytes: [UInt8]

    package init(_ bytes: some Sequence<UInt8>) {
        self.bytes = Array(bytes)
        precondition(
            self.bytes.count == KeyFingerprint.count,
            "the key fingerprint is not 8 bytes long"
        )
    }

    /// Sixteen hexadecimal digits.
    package var description: String { hexadecimal(bytes) }
}

/// The owner of one slot in the protected memory arena.
///
/// It is safe to send because the slot is written once, before it is shared, and zeroed only on
/// deinitialisation.
private final class SecretSlot: @unchecked Sendable {
    let address: UnsafeMutableRawPointer

    init() { address = warbler_secret_take() }
    deinit { warbler_secret_give(address) }
}

/// The locked and unlocked key memory in bytes, as reported by `warbler doctor`.
package struct SecretMemory: Sendable, Equatable {
    package let locked: Int
    package let unlocked: Int

    package static func usage() -> SecretMemory {
        var locked = 0
        var unlocked = 0
        warbler_secret_usage(&locked, &unlocked)
        return SecretMemory(locked: locked, unlocked: unlocked)
    }
}
