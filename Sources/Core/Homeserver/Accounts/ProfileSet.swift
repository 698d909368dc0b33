extension ProfileSet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(
        into rows: inout Projector,
        at position: FactPosition
    ) throws {
        rows.put(
            rows.keys.profile(userID),
            EncryptedRow(index: position.index, ciphertext: ciphertext)
        )
        rows.notify(.profile(userID: userID))
    }
}
