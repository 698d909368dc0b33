import MatrixModel
import Primitives

/// Digests of the scopes with which a sliding sync connection last requested its room extensions.
///
/// When a digest changes, the server sends the extension's existing data and not only the updates.
/// A digest is 0 if the extension was disabled, and 1 if the extension applied to all rooms.
package struct SentScopes: Hashable, Sendable {
    package private(set) var accountData: UInt64 = 0
    package private(set) var receipts: UInt64 = 0
    package private(set) var typing: UInt64 = 0

    package init() {}

    package init(_ parameters: SlidingSyncParameters) {
        accountData = Self.digest(parameters.accountData, parameters)
        receipts = Self.digest(parameters.receipts, parameters)
        typing = Self.digest(parameters.typing, parameters)
    }

    /// Hashes the lists and subscriptions to which the scope applies.
    private static func digest(
        _ scope: SlidingSyncParameters.Scope?,
        _ parameters: SlidingSyncParameters
    ) -> UInt64 {
        guard let scope else { return 0 }
        guard !scope.isEverything else { return 1 }
        var writer = ByteWriter()
        let rooms = parameters.subscriptions.map(\.roomID)
        writer.strings(rooms.filter { scope.rooms?.contains($0) ?? true }.sorted())
        for list in parameters.lists.sorted(by: { $0.name < $1.name })
        where scope.lists?.contains(list.name) ?? true {
            writer.string(list.name)
            writer.varint(list.ranges.count)
            for range in list.ranges {
                writer.varint(range.lowerBound)
                writer.varint(range.upperBound)
            }
        }
        return shortDigest(writer.bytes)
    }

    func encode(into writer: inout ByteWriter) {
        for digest in [accountData, receipts, typing] { writer.varint(digest) }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        accountData = try reader.varint()
        receipts = try reader.varint()
        typing = try reader.varint()
    }
}
