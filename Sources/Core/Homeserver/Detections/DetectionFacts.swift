extension DetectionsChanged {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        for id in removed { rows.delete(rows.keys.detection(id)) }
        if let stored { rows.put(rows.keys.detection(stored.id), stored) }
    }
}

extension BaselineSet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.baseline(userID)
        if ciphertext.isEmpty {
            rows.delete(key)
        } else {
            rows.put(key, EncryptedRow(index: position.index, ciphertext: ciphertext))
        }
    }
}
