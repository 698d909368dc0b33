/// What clients may send somebody to their account for
/// (<https://spec.matrix.org/v1.19/client-server-api/#account-management-url-parameters>). All stand on one page.
package enum AccountAction: String, CaseIterable, Sendable {
    case profile = "org.matrix.profile"
    case devices = "org.matrix.devices_list"
    case device = "org.matrix.device_view"
    case deviceRemoval = "org.matrix.device_delete"
    case closing = "org.matrix.account_deactivate"
    case reset = "org.matrix.cross_signing_reset"
}
