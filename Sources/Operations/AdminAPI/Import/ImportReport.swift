import AdminProtocol
import ArchiveFormat
import Synchronization

/// The notes of an import. It keeps their totals, and each note until the CLI has been sent it.
final class ImportReport: Sendable {
    private static let reasonsMax = 200
    private static let textBytesMax = 1_000

    private let state = Mutex<(unsent: [ImportNote], totals: [ImportNote: Int64])>(([], [:]))

    func add(_ effect: NoteEffect, _ reason: String, subject: String? = nil, count: Int64 = 1) {
        func shortened(_ text: String) -> String {
            String(decoding: text.utf8.prefix(Self.textBytesMax), as: UTF8.self)
        }
        var group = ImportNote(effect: effect.rawValue, reason: shortened(reason))
        var note = group
        (note.subject, note.count) = (subject.map(shortened), min(count, 1 << 40))
        state.withLock {
            $0.unsent.append(note)
            if $0.totals[group] == nil, $0.totals.count >= Self.reasonsMax {
                group.reason = "Other reasons. See the report."
            }
            $0.totals[group] = min(($0.totals[group] ?? 0) + note.count, 1 << 50)
        }
    }

    /// Removes and returns the notes that were added since the last call.
    func removeUnsent() -> [ImportNote] { state.withLock { exchange(&$0.unsent, with: []) } }

    /// One note for each effect and reason.
    var totals: [ImportNote] {
        state.withLock { $0.totals }.map { group, count in
            var total = group
            total.count = count
            return total
        }.sorted { ($0.effect, $0.reason) < ($1.effect, $1.reason) }
    }
}
