/// The form in which a sync response reports room state relative to the timeline.
package enum StateForm: Hashable, Sendable {
    /// The state before the timeline. State events in the timeline then update it.
    case before
    /// The state after the timeline. Events in the timeline do not update it.
    case after
    /// Like `after`, but with the unstable field name of MSC4222.
    case afterByProposal
    /// Like `after`, but for sliding sync and limited to the requested state.
    case required

    package var isAfter: Bool { self != .before }

    var name: StaticString {
        switch self {
        case .before: "state"
        case .after: "state_after"
        case .afterByProposal: "org.matrix.msc4222.state_after"
        case .required: "required_state"
        }
    }
}
