/// The texts about the refusal of all clients after a restore, a recovery or an accepted loss.
package enum AdmissionNotice {
    /// The last words of the command that causes the refusal.
    package static let signedOut =
        "All users are signed out, and the server refuses all clients until you admit them. Run "
        + "`warbler restore status`, and see `warbler guide Restore#admit-clients`."

    /// Returns the warning for as long as the refusal lasts.
    ///
    /// - Parameter options: The options with which `warbler` reaches the server.
    package static func warning(options: String = "") -> String {
        "The IP rules refuse all clients, as they do after a restore or a loss of data. Repeat the "
            + "lost locks, and then run `warbler restore finish\(options)`. To admit clients but "
            + "resume nothing else, run `warbler access remove 0.0.0.0/0 ::/0\(options)`."
    }
}
