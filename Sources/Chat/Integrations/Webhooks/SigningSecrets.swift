import Encryption
package import Primitives

/// The keys with which an outgoing webhook signs its requests.
///
/// - SeeAlso: <https://www.standardwebhooks.com>, "Signature scheme".
package struct SigningSecrets: Sendable {
    /// The time for which the previous key also signs after a rotation.
    private static let overlapMilliseconds = millisecondsPerDay

    private(set) var key: [UInt8]
    var previous: (key: [UInt8], until: WallTime)?

    package init(key: [UInt8]) { self.key = key }

    /// The current key in the form that the libraries of Standard Webhooks accept.
    package var secret: String { "whsec_" + Base64.padded(key) }

    /// Replaces the current key, which becomes the only previous key.
    package mutating func rotate(to newKey: [UInt8], at now: WallTime) {
        previous = (key, now.adding(milliseconds: Self.overlapMilliseconds))
        key = newKey
    }

    /// Returns the headers that identify and sign one attempt of a delivery.
    package func headers(
        id: String,
        body: [UInt8],
        at now: WallTime
    ) -> [(name: String, value: String)] {
        let timestamp = String(now.milliseconds / 1_000)
        let signed = Array("\(id).\(timestamp).".utf8) + body
        var keys = [key]
        if let previous, now < previous.until { keys.append(previous.key) }
        let signatures = keys.map { "v1," + Base64.padded(Cipher.hmacSHA256(key: $0, signed)) }
        return [
            ("webhook-id", id), ("webhook-timestamp", timestamp),
            ("webhook-signature", signatures.joined(separator: " ")),
        ]
    }
}
