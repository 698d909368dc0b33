package import MatrixModel
package import Primitives

/// A fact that stores or deletes an integration.
package struct IntegrationSet: FactPayload {
    package var restoreRule: RestoreRule { .keepIntegration(self) }
    package let id: IntegrationID
    /// The new row, or nil to delete the integration.
    package let row: IntegrationRow?

    package init(_ row: IntegrationRow) {
        id = row.id
        self.row = row
    }

    package init(removing id: IntegrationID) {
        self.id = id
        row = nil
    }

    package func encode(into writer: inout ByteWriter) {
        writer.bool(row != nil)
        if let row { row.encode(into: &writer) } else { writer.string(id) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        if try reader.bool() {
            self.init(try IntegrationRow(from: &reader))
        } else {
            self.init(removing: try reader.string())
        }
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.integration(id)
        if let row { rows.put(key, row) } else { rows.delete(key) }
        rows.notify(.integrations)
    }
}

extension SetIntegration {
    package static let totalMax = 200
    package static let nameBytesMax = 64
    /// The characters of which the name of an integration consists.
    package static let nameAlphabet = "abcdefghijklmnopqrstuvwxyz0123456789._-"

    package var scopes: [ByteString] { ["integrations"] }
    /// A full disk must not prevent a pause, a removal or the replacement of a leaked secret.
    package static var isUrgent: Bool { true }

    package func decide(
        in decider: inout Decider,
        _ context: DecisionContext
    ) throws -> Decision {
        if let stored = try decider.rows.integration(change.id) {
            if let row = change.row, row.revision != stored.revision + 1 {
                return .rejected(.changedMeanwhile)
            }
        } else {
            guard let row = change.row, row.revision == 1 else {
                return .rejected(.noSuchIntegration)
            }
            let existing = try decider.rows.integrations()
            if let error = Self.rejection(ofAdding: row.name, to: existing) {
                return .rejected(error)
            }
        }
        return .append([.integrationSet(change)], .done)
    }

    /// Returns the reason why no integration with this name can be added, or nil if one can.
    package static func rejection(
        ofAdding name: String,
        to existing: [IntegrationRow]
    ) -> MatrixError? {
        guard (1...nameBytesMax).contains(name.utf8.count),
            name.utf8.allSatisfy(nameAlphabet.utf8.contains)
        else {
            return .invalidParam(
                "The name of an integration must be 1 to \(nameBytesMax) characters long, and may "
                    + "contain only a-z, digits, dots, underscores and hyphens."
            )
        }
        guard !existing.contains(where: { $0.name == name }) else {
            return MatrixError(
                .userInUse,
                "An integration named \(name) already exists. Choose another name."
            )
        }
        guard existing.count < totalMax else {
            return .limitReached(
                "The server can have at most \(totalMax) integrations. Remove one first."
            )
        }
        return nil
    }
}

extension MatrixError {
    package static let noSuchIntegration = MatrixError.notFound(
        "This integration does not exist. Run `warbler integration list` to see all integrations."
    )
}
