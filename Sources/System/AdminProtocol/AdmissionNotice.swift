/// The texts about the refusal of all clients after a restore, a recovery or an accepted loss.
package enum AdmissionNotice {
    /// The last words of the command that causes the refusal.
    package static let signedOut =
        "All users are signed out, and the server refuses all clients until you admit them. See "
        + "`warbler guide Restore#admit-clients`."

    /// Returns the warning for as long as the refusal lasts.
    ///
    /// - Parameter options: The options with which `warbler` reaches the server.
    package static func warning(options: String = "") -> String {
        "The IP rules refuse all clients, as they do after a restore or a loss of data. Repeat the "
            + "lost locks, and then run `warbler access remove 0.0.0.0/0 ::/0\(options)`. To resume "
            + "the integrations and everything else that is paused, "
            + "see `warbler guide Restore#admit-clients`."
    }
}
