import AdminAPI
import AdminProtocol
import MatrixModel
import Testing

/// Tests the arguments that authorization and auditing read.
@Suite("Admin request binding")
struct RequestBindingTests {
    private func bound(_ arguments: JSONValue) -> JSONValue {
        CommandHandlers.shared.bind(AdminRequest(command: "user.deactivate", arguments: arguments))
            .0.arguments
    }

    @Test("Authorization reads only the arguments that the handler receives")
    func valid() {
        #expect(
            bound(["name": "a", "name": "b", "role": "user"]) == ["name": "a", "erase": false]
        )
    }

    @Test("An invalid request keeps its arguments for the audit log")
    func invalid() {
        #expect(bound(["name": "a", "erase": 1]) == ["name": "a", "erase": 1])
    }
}
