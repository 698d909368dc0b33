/// The file that exists from an accepted loss of log entries until the node has ended all sessions.
package enum LossMarker {
    package static func path(in directory: String) -> String { directory + "/loss-accepted" }
}
