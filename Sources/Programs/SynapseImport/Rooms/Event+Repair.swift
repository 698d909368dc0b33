import MatrixModel
import MatrixRules

extension Event {
    /// Removes the power levels and creators that Synapse accepts but Warbler cannot parse, such as
    /// a mistyped user ID. Otherwise, any user could make the import fail.
    mutating func removeInvalidPowers(in version: RoomVersion) {
        guard slot == StateSlot("m.room.power_levels") || slot == StateSlot("m.room.create"),
            let original = try? JSONValue(JSONDocument(parsing: content).root)
        else { return }
        func isValid(_ levels: JSONValue) -> Bool {
            (try? PowerLevels(JSONDocument(parsing: levels.serialized()).root, in: version)) != nil
        }
        var repaired = original
        if type == "m.room.create" {
            guard let creators = original["additional_creators"]?.elements else { return }
            repaired["additional_creators"] = .array(
                creators.filter { UserID($0.string ?? "") != nil }
            )
        } else {
            for member in original.members ?? [] where !isValid(.object([member])) {
                let entries =
                    member.value.members?.filter { isValid([member.key: .object([$0])]) } ?? []
                repaired[member.key] = entries.isEmpty ? .none : .object(entries)
            }
        }
        guard repaired != original else { return }
        content = repaired.serialized()
        changes.append("Invalid entries were removed from the power levels or the creators.")
    }
}
