import Accounts
import Credentials
import GatewayCore
import HTTPService
import Homeserver
import Localization
import MatrixModel
import Primitives
import Queries

/// Ends the access that a password alone has granted when a user turns on two-factor authentication.
extension AccountCall {
    /// Adds a second factor. The account's first one also revokes its app passwords and logs its
    /// devices out, unless the user selected `keep_devices`.
    ///
    /// The dehydrated device remains, because it holds message keys and has no access token.
    func addSecondFactor(
        _ changes: [FactorChange],
        of user: AuthenticatedUser,
        by fields: OAuthFields
    ) async throws(MatrixError) {
        guard fields["keep_devices"] == nil,
            let factors = try await latestAccount(of: user)?.factors(),
            !factors.requiresSecondFactor
        else { return try await change(user, changes) }
        if try gateway.reading.localIntegrations().featureLevel() >= .integrations {
            return try await change(user, changes + [.signOutDevices])
        }
        // Release 0.9.0 needs two commands.
        try await change(user, changes + factors.appPasswords.map { .removeAppPassword($0.mac) })
        // The devices are read afterwards, when an intruder can no longer add one.
        let devices = try await latestAccount(of: user)?.loggedInDeviceIDs() ?? []
        guard !devices.isEmpty else { return }
        let removal = RemoveDevices(userID: user.userID, deviceIDs: devices)
        try await perform(.removeDevices(removal), in: partition(of: user.userID))
    }

    private func latestAccount(of user: AuthenticatedUser) async throws(MatrixError) -> AccountView?
    {
        do { return try await gateway.account(user.userID) } catch {
            throw gateway.matrixError(of: error, request.template)
        }
    }
}

extension AccountView {
    /// Returns the warning and the checkbox for a form that calls `addSecondFactor`, or nothing if
    /// the form would end no access.
    func signOutChoice(in language: PageLanguage) -> HTML {
        if let factors = try? factors(),
            factors.requiresSecondFactor
                || factors.appPasswords.isEmpty && (try? loggedInDeviceIDs()) == []
        {
            return ""
        }
        return """
            <p class="small">\(language.t("Turning on two-factor authentication signs out your devices and revokes your app passwords. You then need your app’s recovery key to read old encrypted messages."))</p>
            <label><input type="checkbox" name="keep_devices" value="yes"> \
            \(language.t("Keep my devices signed in and keep my app passwords"))</label>
            """
    }
}
