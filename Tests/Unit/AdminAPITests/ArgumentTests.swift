import AdminProtocol
import MatrixModel
import Testing

/// Tests the encoding, default values and validation of admin command arguments.
@Suite("Admin command arguments")
struct ArgumentTests {
    @Test("Fields are encoded in declaration order, in snake case and without nil")
    func encoding() {
        #expect(
            AdminRequest(\.logAcceptLoss, .init(lossIDs: ["1:2-3"])).line
                == #"{"command":"log.accept-loss","arguments":{"loss_ids":["1:2-3"]}}"#
        )
        #expect(
            JSONValue(encoding: AccountResponse(userID: UserID(trusted: "@a:b"), phoneLink: "c"))
                == ["user_id": "@a:b", "phone_link": "c"]
        )
        #expect(JSONValue(encoding: UserListRequest(withoutMFA: true)) == ["without_mfa": true])
        #expect(JSONValue(encoding: NoArguments()) == [:])
    }

    @Test("Absent and null arguments have defaults, and unknown arguments are ignored")
    func defaults() throws {
        let arguments: JSONValue = ["name": "a", "edit": "clear", "role": nil, "listener": ""]
        let change = try arguments.decode(AccessChangeRequest.self)
        #expect(change.networks.isEmpty && change.role == nil && change.listener == "")
        #expect(try !arguments.decode(UserDeactivateRequest.self).erase)
        #expect(try arguments.decode(LogVerifyRequest.self).partition == nil)
    }

    @Test(
        "An untyped value passes through unchanged",
        arguments: [JSONValue.null, 7, "keys", [1]]
    )
    func untyped(value: JSONValue) throws {
        #expect(try JSONValue(encoding: value).decode(JSONValue.self) == value)
    }

    @Test("A partition can be a number or a name", arguments: [JSONValue.integer(7), "keys"])
    func partition(value: JSONValue) throws {
        let arguments: JSONValue = ["partition": value, "count": 3]
        #expect(JSONValue(encoding: try arguments.decode(LogInspectRequest.self)) == arguments)
    }

    @Test(
        "A required argument cannot be absent, null or empty",
        arguments: [JSONValue.object([]), ["name": nil], ["name": ""]]
    )
    func missing(arguments: JSONValue) {
        #expect(throws: AdminFailure.badArgument("The required argument `name` is missing.")) {
            try arguments.decode(NameRequest.self)
        }
    }

    @Test(
        "An argument of the wrong type is rejected",
        arguments: [JSONValue.integer(1), "true", []]
    )
    func wrongType(erase: JSONValue) {
        let arguments: JSONValue = ["name": "alice", "erase": erase]
        #expect(throws: AdminFailure.badArgument("The argument `erase` has the wrong type.")) {
            try arguments.decode(UserDeactivateRequest.self)
        }
    }
}
