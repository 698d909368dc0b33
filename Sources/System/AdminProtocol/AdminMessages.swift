package import MatrixModel
package import Primitives

/// A request from `warbler` to the daemon, encoded as one JSON object on one line.
///
/// For example: `{"command":"user.create","arguments":{"name":"alice"}}`
package struct AdminRequest: Sendable, Equatable {
    /// The name of the command as a noun and a verb, such as `user.create`.
    package let command: String
    /// A JSON object, which is empty if the command takes no arguments.
    package var arguments: JSONValue
    /// The authenticated sender. The receiver sets this property, and it is not part of the wire
    /// form.
    package var caller: AdminCaller?
    /// The descriptor of a file that the sender has opened for the command. The admin
    /// socket passes it beside the line, and the receiver closes its copy when the command ends.
    package var passedFile: Int32?

    package init(command: String, arguments: JSONValue = .object([])) {
        self.command = command
        self.arguments = arguments
    }

    package var line: String {
        JSONValue.object([
            .init("command", .string(command)), .init("arguments", arguments),
        ]).json()
    }

    package init(line: [UInt8]) throws(AdminParseError) {
        let value = try JSONValue(adminText: line)
        guard let command = value["command"]?.string else {
            throw AdminParseError(description: "`command` is missing")
        }
        let arguments = value["arguments"] ?? .object([])
        guard arguments.members != nil else {
            throw AdminParseError(description: "`arguments` must be an object")
        }
        self.init(command: command, arguments: arguments)
    }
}

/// One line of the daemon's response. A response consists of any number of progress lines, followed
/// by exactly one result or failure.
///
/// - Progress: `{"progress":{"records":120000}}`
/// - Result: `{"ok":true,"result":{…}}`
/// - Failure: `{"ok":false,"code":"M_USER_IN_USE","error":"…"}`
package enum AdminReply: Sendable, Equatable {
    case progress(JSONValue)
    case result(JSONValue)
    case failure(AdminFailure)

    package var line: String {
        let value: JSONValue =
            switch self {
            case .progress(let value): ["progress": value]
            case .result(let value): ["ok": true, "result": value]
            case .failure(let failure):
                ["ok": false, "code": .string(failure.code), "error": .string(failure.message)]
            }
        return value.json()
    }

    package init(line: [UInt8]) throws(AdminParseError) {
        let value = try JSONValue(adminText: line, isReply: true)
        if let progress = value["progress"] {
            self = .progress(progress)
        } else if value["ok"]?.bool == true {
            self = .result(value["result"] ?? .null)
        } else if value["ok"]?.bool == false {
            self = .failure(
                AdminFailure(
                    code: value["code"]?.string ?? ErrorCode.adminUnknown.rawValue,
                    message: value["error"]?.string ?? "The node did not report a reason."
                )
            )
        } else {
            throw AdminParseError(description: "the reply has no result, error or progress")
        }
    }
}

/// The error of a command that was refused or failed. `code` is a Matrix error code or a code that
/// `warbler explain` describes.
package struct AdminFailure: Error, Sendable, Equatable, CustomStringConvertible {
    package let code: String
    package let message: String
    package init(code: String, message: String) {
        self.code = code
        self.message = message
    }
    package init(_ code: ErrorCode, _ message: String) {
        self.init(code: code.rawValue, message: message)
    }
    /// The typed code, or nil for a Matrix error code or a code of another release.
    package var errorCode: ErrorCode? { ErrorCode(rawValue: code) }
    package var description: String { "\(code): \(message)" }

    package static func unknownCommand(_ command: String) -> AdminFailure {
        AdminFailure(
            .adminCommand,
            "This node does not support the command \(command). Check that `warbler` and the node have the same version."
        )
    }
    package static func missingArgument(_ name: String) -> AdminFailure {
        badArgument("The required argument `\(name)` is missing.")
    }
    package static func badArgument(_ message: String) -> AdminFailure {
        AdminFailure(.adminArgument, message)
    }
}

extension AdminRequest {
    /// Returns a required string argument.
    ///
    /// - Throws: `E-ADMIN-ARGUMENT` if the argument is missing or empty.
    package func text(_ name: String) throws(AdminFailure) -> String {
        guard let text = arguments[name]?.string, !text.isEmpty else {
            throw .missingArgument(name)
        }
        return text
    }

    package func flag(_ name: String) -> Bool { arguments[name]?.bool ?? false }
}
