/// A failure detection message. Two nodes exchange these once for all the partitions that they
/// share.
package enum SupportMessage: Hashable, Sendable {
    case request(SupportRequest)
    case response(SupportResponse)
}
