package import Primitives

/// A request to change the data of one partition.
///
/// The gateway has already parsed the request and enforced its limits. The partition's leader
/// decides it against the current state.
package struct Command: Hashable, Sendable {
    /// The idempotency key. A retry carries the same ID and receives the same result.
    package var id: CommandID
    /// The time for which the result is stored, in milliseconds: 24 hours for a client's
    /// transaction ID, and 10 minutes for an ID that the gateway generated.
    package var resultLifetime: UInt64
    /// The payload. The enum is generated from the schemas, with a case for each `command`.
    package var action: Action
    /// The standing that the gateway has determined for the references in the action's content.
    package var files: [FileMention] = []

    /// The approximate size of a log entry apart from its content: names, hashes, keys and
    /// authentication tags.
    package static let entryOverheadBytes = 1_024
    package static let clientLifetime = UInt64(SettingDefaults.commandResultSeconds) * 1_000
    package static let generatedIDLifetime: UInt64 = 10 * 60 * 1_000

    package init(id: CommandID, resultLifetime: UInt64, action: Action) {
        self.id = id
        self.resultLifetime = resultLifetime
        self.action = action
    }

    /// The lowest feature level at which the command may be decided or forwarded.
    package var requiredLevel: FeatureLevel {
        files.isEmpty ? action.requiredLevel : max(action.requiredLevel, FilesReferenced.introduced)
    }
}

extension Command.Action {
    /// The name of the command's type, such as `SendToDevice`, for diagnostics.
    package var typeName: String {
        switch self {
        case .audited(let command): command.action.typeName
        case .confirmed(let command): command.action.typeName
        case .notifying(let command): command.action.typeName
        default: "\(type(of: payload))"
        }
    }

    /// The lowest feature level at which the command may be decided or forwarded.
    package var requiredLevel: FeatureLevel {
        switch self {
        case .sendEvent(let send): send.requiredLevel
        case .audited(let command): max(command.requiredLevel, command.action.requiredLevel)
        case .confirmed(let command): max(command.requiredLevel, command.action.requiredLevel)
        default: payload.requiredLevel
        }
    }

    package var isAllowedOnLowDisk: Bool { payload.isAllowedOnLowDisk }

    package var mayWait: Bool {
        if case .sendEvent = self { return false }
        return payload.mayWait
    }

    package var bytesRecorded: Int {
        if case .sendEvent(let send) = self { return send.bytesRecorded }
        return payload.bytesRecorded
    }

    package var largestContent: Int {
        // This is evaluated for every message, so it avoids the cost of the existential.
        if case .sendEvent(let send) = self { return send.largestContent }
        return payload.largestContent
    }
}
