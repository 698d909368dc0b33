package import Primitives

/// The peer messages that services exchange: every `peer` in a schema outside of `Partitions`.
///
/// The transport decodes the listed types even before their services have started, and reports any
/// other kind as unknown. The tests and the fuzz target use the same list.
package enum PeerCatalogue {
    package static let services: [any PeerPayload.Type] = declaredMessages
}
