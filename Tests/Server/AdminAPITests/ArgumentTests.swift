import AdminDefinitions
import AdminProtocol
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
            AdminValue(encoding: AccountResponse(userID: "@a:b", phoneLink: "c"))
                == ["user_id": "@a:b", "phone_link": "c"]
        )
        #expect(AdminValue(encoding: UserListRequest(withoutMFA: true)) == ["without_mfa": true])
        #expect(AdminValue(encoding: NoArguments()) == [:])
    }

    @Test("Absent and null arguments have defaults, and unknown arguments are ignored")
    func defaults() throws {
        let arguments: AdminValue = ["name": "a", "edit": "clear", "role": nil, "listener": ""]
        let change = try arguments.decode(AccessChangeRequest.self)
        #expect(change.networks.isEmpty && change.role == nil && change.listener == "")
        #expect(try !arguments.decode(UserDeactivateRequest.self).erase)
        #expect(try arguments.decode(LogVerifyRequest.self).partition == nil)
    }

    @Test(
        "An untyped value passes through unchanged",
        arguments: [AdminValue.null, 7, "keys", [1]]
    )
    func untyped(value: AdminValue) throws {
        #expect(try AdminValue(encoding: value).decode(AdminValue.self) == value)
    }

    @Test("A partition can be a number or a name", arguments: [AdminValue.integer(7), "keys"])
    func partition(value: AdminValue) throws {
        let arguments: AdminValue = ["partition": value, "count": 3]
        #expect(AdminValue(encoding: try arguments.decode(LogInspectRequest.self)) == arguments)
    }

    @Test(
        "A required argument cannot be absent, null or empty",
        arguments: [AdminValue.object([]), ["name": nil], ["name": ""]]
    )
    func missing(arguments: AdminValue) {
        #expect(throws: AdminFailure.badArgument("The required argument `name` is missing.")) {
            try arguments.decode(NameRequest.self)
        }
    }

    @Test(
        "An argument of the wrong type is rejected",
        arguments: [AdminValue.integer(1), "true", []]
    )
    func wrongType(erase: AdminValue) {
        let arguments: AdminValue = ["name": "alice", "erase": erase]
        #expect(throws: AdminFailure.badArgument("The argument `erase` has the wrong type.")) {
            try arguments.decode(UserDeactivateRequest.self)
        }
    }
}
