package import Primitives

/// A membership change, as stored in a log entry.
package struct ConfigurationChange: Hashable, Sendable {
    /// An operation on one member.
    package enum Action: UInt8, Sendable {
        case addVoter = 0
        case remove = 1
        /// Leaves the configuration unchanged and notifies the application that a member's details
        /// changed.
        case update = 2
        case addLearner = 3
    }

    /// The policy for entering and leaving a joint configuration.
    package enum Transition: UInt8, Sendable {
        /// Applies the change directly if only one member changes. Otherwise uses a joint
        /// configuration and leaves it automatically.
        case auto = 0
        /// Uses a joint configuration and leaves it automatically.
        case implicit = 1
        /// Uses a joint configuration until a change without steps is proposed.
        case explicit = 2
    }

    /// One action and the member to which it applies.
    package struct Step: Hashable, Sendable {
        package var action: Action
        package var id: ReplicaID

        package init(_ action: Action, _ id: ReplicaID) {
            self.action = action
            self.id = id
        }
    }

    package var transition: Transition
    package var steps: [Step]
    /// Opaque application data, such as the addresses of new members. At most 64 KiB.
    package var context: [UInt8]
    /// Whether the change is written as `EntryKind.change`, which never enters a joint
    /// configuration. Requires exactly one step.
    package var isSingleStep: Bool

    package init(
        _ steps: [Step],
        transition: Transition = .auto,
        context: [UInt8] = [],
        isSingleStep: Bool = false
    ) {
        precondition(
            !isSingleStep || (steps.count == 1 && transition == .auto),
            "a single-step change has several steps or an explicit transition"
        )
        self.steps = steps
        self.transition = transition
        self.context = context
        self.isSingleStep = isSingleStep
    }

    /// The change that leaves a joint configuration.
    package static let leaveJoint = ConfigurationChange([])

    var leavesJoint: Bool { transition == .auto && steps.isEmpty }
    /// Whether the change enters a joint configuration. Several steps may require two majorities,
    /// which is only known when the change is applied, so such a change is always joint.
    var entersJoint: Bool { !isSingleStep && (transition != .auto || steps.count > 1) }
    var autoLeaves: Bool { transition != .explicit }

    package var entryKind: EntryKind { isSingleStep ? .change : .changeV2 }
}

// MARK: - Encoding

extension ConfigurationChange {
    private static let version: UInt8 = 1
    private static let maxSteps = 1024

    /// Encodes the version, transition, steps and context. A plain `leaveJoint` has an empty
    /// encoding, so it can never be rejected for its size.
    package func encoded() -> [UInt8] {
        if leavesJoint, context.isEmpty { return [] }
        var writer = ByteWriter()
        writer.u8(Self.version)
        writer.u8(transition.rawValue)
        writer.varint(steps.count)
        for step in steps {
            writer.u8(step.action.rawValue)
            writer.varint(step.id.raw)
        }
        writer.blob(context)
        return writer.bytes
    }

    /// Decodes the payload of an entry of kind `change` or `changeV2`.
    package init(_ entry: Entry) throws(DecodeError) {
        try self.init(decoding: entry.payload, kind: entry.kind)
    }

    package init(decoding payload: [UInt8], kind: EntryKind) throws(DecodeError) {
        guard kind == .change || kind == .changeV2 else {
            throw .invalid("the log entry is not a membership change")
        }
        if payload.isEmpty {
            guard kind == .changeV2 else {
                throw .invalid("a simple membership change has no step")
            }
            self = .leaveJoint
            return
        }
        var reader = ByteReader(payload)
        let version = try reader.u8()
        guard version == Self.version else { throw .unknownVersion(UInt64(version)) }
        let rawTransition = try reader.u8()
        guard let transition = Transition(rawValue: rawTransition) else {
            throw .unknownKind(UInt64(rawTransition))
        }
        let count = try reader.count(limit: Self.maxSteps)
        var steps: [Step] = []
        for _ in 0..<count {
            let rawAction = try reader.u8()
            guard let action = Action(rawValue: rawAction) else {
                throw .unknownKind(UInt64(rawAction))
            }
            steps.append(Step(action, ReplicaID(try reader.varint())))
        }
        let context = Array(try reader.blob())
        guard context.count <= 1 << 16 else { throw .invalid("the context is larger than 64 KiB") }
        try reader.expectEnd()
        let isSingle = kind == .change
        guard !isSingle || (count == 1 && transition == .auto) else {
            throw .invalid("a simple membership change has \(count) steps")
        }
        self.init(steps, transition: transition, context: context, isSingleStep: isSingle)
    }
}
