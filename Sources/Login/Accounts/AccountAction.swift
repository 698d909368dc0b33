/// The actions for which a client can open the account management page
/// (<https://spec.matrix.org/v1.19/client-server-api/#account-management-url-parameters>). One page
/// serves all of them.
package enum AccountAction: String, CaseIterable, Sendable {
    case profile = "org.matrix.profile"
    case devices = "org.matrix.devices_list"
    case device = "org.matrix.device_view"
    case deviceRemoval = "org.matrix.device_delete"
    case deactivation = "org.matrix.account_deactivate"
    case reset = "org.matrix.cross_signing_reset"
}
