internal import Primitives

/// The identifier of one wrap key epoch.
///
/// The number orders epochs. Two nodes that begin an epoch independently can choose the same
/// number, so the key's fingerprint distinguishes them.
package struct WrapEpoch: Hashable, Comparable, Sendable, CustomStringConvertible {
    /// Counts from 1.
    package let number: UInt32
    package let fingerprint: UInt64

    package init(number: UInt32, fingerprint: UInt64) {
        self.number = number
        self.fingerprint = fingerprint
    }

    package init(_ number: UInt32, of key: SecretKey) {
        self.init(
            number: number,
            fingerprint: key.fingerprint.bytes.reduce(0) { $0 << 8 | UInt64($1) }
        )
    }

    package static func < (a: WrapEpoch, b: WrapEpoch) -> Bool {
        (a.number, a.fingerprint) < (b.number, b.fingerprint)
    }

    /// A description such as `2 (0a1b…)`.
    package var description: String { "\(number) (\(fingerprintText))" }

    /// The fingerprint as sixteen hexadecimal digits, formatted like `KeyFingerprint`.
    package var fingerprintText: String {
        hexadecimal(withUnsafeBytes(of: fingerprint.bigEndian) { Array($0) })
    }
}

/// A key that wraps other keys, with its epoch.
package struct WrapKey: Sendable {
    package let epoch: WrapEpoch
    package let key: SecretKey

    package init(epoch: WrapEpoch, key: SecretKey) {
        self.epoch = epoch
        self.key = key
    }
}

/// A wrap key epoch in a key ring, with its key and state. The epoch identifies the key, so equal
/// values have equal keys.
package struct HeldEpoch: Sendable, Hashable {
    /// The state of an epoch. The raw values are stored on disk; never reuse one.
    package enum State: UInt8, Sendable, Comparable {
        /// One node has created the epoch, and nothing is wrapped with it. It can be abandoned
        /// until a majority of the key partition's voters stores it and it comes into use.
        case begun = 1
        /// The epoch wraps keys or did so. It is deleted when no key depends on it.
        case inUse = 2

        package static func < (a: State, b: State) -> Bool { a.rawValue < b.rawValue }
    }

    package let epoch: WrapEpoch
    package internal(set) var state: State
    /// Milliseconds since 1970.
    package let createdMilliseconds: UInt64
    package let secret: SecretKey

    init(number: UInt32, state: State, createdMilliseconds: UInt64, secret: SecretKey) {
        epoch = WrapEpoch(number, of: secret)
        self.state = state
        self.createdMilliseconds = createdMilliseconds
        self.secret = secret
    }

    package static func == (a: HeldEpoch, b: HeldEpoch) -> Bool {
        a.epoch == b.epoch && a.state == b.state
            && a.createdMilliseconds == b.createdMilliseconds
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(epoch) }
}
