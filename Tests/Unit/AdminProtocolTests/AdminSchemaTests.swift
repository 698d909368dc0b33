import AdminProtocol
import MatrixModel
import Testing

/// Tests the JSON Schemas that are recorded from `Codable` types.
@Suite("Admin schemas")
struct AdminSchemaTests {
    private struct Part: Codable, Sendable { let roomID: String }
    private struct Extra: Codable, Sendable { let ratio: Double }
    private struct Tree: Codable { let children: [Tree] }
    private enum Colour: String, Codable, CaseIterable { case red, green }
    private enum Shape: String, Codable { case round }

    private struct Everything: Codable {
        let flag: Bool
        let names: [String]
        let count: Int64?
        @Nullable var note: String?
        @Flattened var part: Part
        @FlattenedIfPresent var extra: Extra?
        let value: JSONValue
        let colour: Colour
        let totals: [String: Int64]
        let tree: Tree
    }

    @Test("Every kind of field has its wire name and its type")
    func fields() throws {
        let schema = AdminSchema(of: Everything.self, isReply: true)
        let fields = try #require(schema.value["properties"])
        #expect(schema.isComplete)
        #expect(fields["count"]?["type"] == "integer" && fields["ratio"]?["type"] == "number")
        #expect(fields["note"] == ["anyOf": [["type": "string"], ["type": "null"]]])
        #expect(fields["room_id"] == ["type": "string"] && fields["value"] == .object([]))
        #expect(fields["colour"]?["enum"] == ["red", "green"])
        #expect(fields["totals"]?["additionalProperties"]?["type"] == "integer")
        #expect(fields["tree"]?["properties"]?["children"]?["items"] == ["type": "object"])
    }

    @Test("A request may omit Booleans and lists of strings, but a response always has them")
    func required() {
        let always: [JSONValue] = ["note", "room_id", "value", "colour", "totals", "tree"]
        #expect(
            AdminSchema(of: Everything.self, isReply: false).value["required"]?.elements == always
        )
        #expect(
            AdminSchema(of: Everything.self, isReply: true).value["required"]?.elements
                == ["flag", "names"] + always
        )
    }

    @Test("A type that rejects every placeholder makes the schema incomplete")
    func incomplete() { #expect(!AdminSchema(of: [Shape].self, isReply: true).isComplete) }
}
