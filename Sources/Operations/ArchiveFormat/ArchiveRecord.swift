package import MatrixModel

/// A failure of a conversion, an import or an export. The description says what to do.
package struct ArchiveFailure: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// The parts of an archive, in their order. A raw value is the name of a directory.
enum ArchiveSection: String, CaseIterable {
    case accounts, media, rooms
    case accountItems = "account-items"
}

/// The kinds of records in an archive.
///
/// - SeeAlso: `Specs/Formats/Archive.md`.
package enum ArchiveRecordKind: String, CaseIterable, Sendable {
    case account, media, room, event, receipt, device
    case oneTimeKey = "one_time_key"
    case crossSigning = "cross_signing"
    case signature
    case keyBackup = "key_backup"
    case roomKey = "room_key"
    case toDevice = "to_device"
    case accountData = "account_data"
    case filter, pusher
    case forgottenRoom = "forgotten_room"
    case note

    /// The section that contains such records, or nil if any section can.
    var section: ArchiveSection? {
        switch self {
        case .account: .accounts
        case .media: .media
        case .room, .event, .receipt: .rooms
        case .device, .oneTimeKey, .crossSigning, .signature, .keyBackup, .roomKey, .toDevice,
            .accountData, .filter, .pusher, .forgottenRoom:
            .accountItems
        case .note: nil
        }
    }
}

/// The meaning of a `note` record.
package enum NoteEffect: String, CaseIterable, Sendable {
    /// A record of the source is not imported.
    case omitted
    /// A record of the source is imported in a different form.
    case changed
    /// The administrator or the users will notice a difference.
    case notice
}

/// One line of an archive.
package struct ArchiveRecord: Sendable {
    /// The maximum length of a line, in bytes.
    package static let bytesMax = 2 << 20

    package let kind: ArchiveRecordKind
    package let fields: JSONView
    /// Whether the reader has removed excessive nesting or combining marks.
    package let isSimplified: Bool
}
