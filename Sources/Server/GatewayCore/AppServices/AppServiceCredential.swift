import Homeserver
import Primitives

/// The identity of an application service together with one of its `as_token` values.
///
/// Every token of a service carries a credential, so a rotation of the `as_token` also ends the
/// sessions that were created with the previous token.
package struct AppServiceCredential: Equatable, Sendable {
    /// The length of `text`.
    package static let textCount = IntegrationID.textCount + 2 * macPrefixCount
    private static let macPrefixCount = 16

    let id: IntegrationID
    /// The first bytes of the MAC of the `as_token`.
    private let macPrefix: [UInt8]

    /// Creates the current credential of a service.
    init(of service: Integration) {
        id = service.id
        macPrefix = Array(service.row.tokenMAC.prefix(Self.macPrefixCount))
    }

    /// Parses `text`. Returns nil for any other input.
    init?(_ text: Substring) {
        guard let id = IntegrationID(String(text.prefix(IntegrationID.textCount))),
            let macPrefix = hexadecimalBytes(text.dropFirst(IntegrationID.textCount))
        else { return nil }
        self.id = id
        self.macPrefix = macPrefix
    }

    var text: String { id.raw + hexadecimal(macPrefix) }
}
