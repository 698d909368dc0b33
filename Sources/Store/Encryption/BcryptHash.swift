internal import CCipher
internal import Primitives

/// An imported bcrypt password hash with its pepper. The first login replaces it with Argon2id.
///
/// The stored form is the 60 characters of the hash, followed by the pepper in unpadded Base64.
package struct BcryptHash: Sendable {
    /// The supported costs. A hash of cost 15 takes about two seconds.
    package static let costs: ClosedRange<UInt8> = 4...15

    private static let textCount = 60
    private static let inputBytesMax = 72

    /// The binary logarithm of the number of rounds.
    package let cost: UInt8
    private let hash: String
    private let pepper: [UInt8]

    /// Returns nil unless the text has the form `$2b$12$…` with a supported cost.
    package init?(_ text: String, pepper: [UInt8]) {
        let fields = text.split(separator: "$", omittingEmptySubsequences: false)
        guard text.utf8.count == Self.textCount, fields.count == 4, fields[0].isEmpty,
            ["2a", "2b", "2y"].contains(fields[1]), fields[2].count == 2,
            let cost = UInt8(fields[2]), Self.costs.contains(cost),
            text.utf8.allSatisfy({ 0x21...0x7E ~= $0 })
        else { return nil }
        (self.cost, hash, self.pepper) = (cost, text, Array(pepper.prefix(Self.inputBytesMax)))
    }

    /// Returns nil unless the text is the stored form of a bcrypt hash.
    package init?(stored text: String) {
        guard let pepper = Base64.decode(text.utf8.dropFirst(Self.textCount)) else { return nil }
        self.init(String(text.prefix(Self.textCount)), pepper: pepper)
    }

    /// Returns a hash that no password matches, or nil if the cost is not supported.
    package static func decoy(cost: UInt8) -> BcryptHash? {
        BcryptHash("$2b$\(cost / 10)\(cost % 10)$" + String(repeating: ".", count: 53), pepper: [])
    }

    package var stored: String { hash + Base64.encode(pepper) }

    /// Returns whether the hash covers the first 72 bytes of the password followed by the pepper.
    package func matches(_ password: [UInt8]) -> Bool {
        let input = (password + pepper).prefix(Self.inputBytesMax)
        let isEqual =
            warbler_bcrypt_matches(input.map { CChar(truncatingIfNeeded: $0) } + [0], hash) != 0
        // A NUL byte would cut off the pepper.
        return isEqual && !input.contains(0)
    }
}
