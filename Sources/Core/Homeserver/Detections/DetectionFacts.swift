package import MatrixModel
package import Primitives

/// A fact that stores or replaces one detection, and deletes others.
package struct DetectionsChanged: FactPayload {
    package static var kind: UInt8 { 201 }
    package var restoreRule: RestoreRule { .undo }
    package var stored: DetectionRow?
    package var removed: [ByteString]

    package init(stored: DetectionRow?, removed: [ByteString] = []) {
        (self.stored, self.removed) = (stored, removed)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.bool(stored != nil)
        stored?.encode(into: &writer)
        writer.strings(removed)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        stored = try reader.bool() ? try DetectionRow(from: &reader) : nil
        removed = try reader.strings(limit: DetectionRow.countMax)
    }

    package var encryptedItems: [[UInt8]] { stored.map { [$0.ciphertext] } ?? [] }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        for id in removed { rows.delete(rows.keys.detection(id)) }
        if let stored { rows.put(rows.keys.detection(stored.id), stored) }
    }
}

/// A fact that stores a user's encrypted baseline, or deletes it if the ciphertext is empty.
package struct BaselineSet: FactPayload {
    package static var kind: UInt8 { 202 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var ciphertext: [UInt8]

    package init(userID: UserID, ciphertext: [UInt8]) {
        (self.userID, self.ciphertext) = (userID, ciphertext)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(ciphertext)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        ciphertext = Array(try reader.blob())
    }

    package var encryptedItems: [[UInt8]] { [ciphertext] }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.baseline(userID)
        if ciphertext.isEmpty {
            rows.delete(key)
        } else {
            rows.put(key, EncryptedRow(index: position.index, ciphertext: ciphertext))
        }
    }
}
