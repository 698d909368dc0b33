import MatrixModel
import Testing

/// Tests the literals, equality and member editing of mutable JSON values.
@Suite("Mutable JSON values")
struct JSONValueTests {
    @Test("Swift literals serialise to the equivalent JSON")
    func literals() {
        let rule: JSONValue = [
            "rule_id": ".m.rule.master", "enabled": false, "actions": [], "n": nil, "count": 3,
        ]
        #expect(
            String(decoding: rule.serialized(), as: UTF8.self)
                == #"{"rule_id":".m.rule.master","enabled":false,"actions":[],"n":null,"count":3}"#
        )
    }

    @Test("A parsed value equals the equivalent literal")
    func parsing() throws {
        let value = try JSONValue(parsing: Array(#"{"b":[1,1.5,"x\n"],"a":{"t":true}}"#.utf8))
        #expect(value == ["b": [1, .double(1.5), "x\n"], "a": ["t": true]])
        #expect(value["b"]?.elements?.count == 3)
        #expect(value["a"]?["t"]?.bool == true)
        #expect(value["c"] == nil)
    }

    @Test("Setting a member replaces it in place, appends it or removes it")
    func members() {
        var value: JSONValue = ["a": 1, "b": 2]
        value["a"] = 3
        value["c"] = 4
        value["b"] = .some(nil)
        #expect(value.members?.map(\.key) == ["a", "b", "c"])
        #expect(value["a"]?.integer == 3)
        value["b"] = Optional<JSONValue>.none
        #expect(value.members?.map(\.key) == ["a", "c"])
    }

    @Test("Member names are compared byte by byte")
    func names() {
        var value = JSONValue.object([])
        value["\u{E9}"] = 1
        value["e\u{301}"] = 2
        #expect(value.members?.count == 2)
    }
}
