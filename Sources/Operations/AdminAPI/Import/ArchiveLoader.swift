import AdminProtocol
import ArchiveFormat
import GatewayCore
import Glibc
import Homeserver
import MatrixModel
import MultiRaft
import NodeStorage
import Configuration
import Platform
import Primitives
import Projections

/// The loader that turns the records of an archive into commands for a new server.
///
/// It changes nothing until it has validated all accounts. Its memory grows with the number of
/// accounts, devices, files and rooms, but not with the number of events.
///
/// - SeeAlso: `Specs/People/ImportAndExport.md#prepare-an-import`.
final class ArchiveLoader {
    /// The approximate size from which records continue in a new command.
    static let batchBytes = 512 << 10
    /// The costs for the estimates, from `Tests/Benchmarks/import` on two cores.
    private static let cost = (
        recordMicroseconds: 150, recordDiskBytes: 400, fileBytesPerSecond: 50 << 20
    )

    let archive: ArchiveReader
    let server: AdminCommands
    let request: ImportRequest
    let report = ImportReport()
    let startedAt: WallTime
    let retention: RetentionPolicy
    var pipeline: ImportPipeline
    var state = ImportState(isOpen: true, bcryptCost: 0)

    var accounts: [UserID: ImportedAccount] = [:]
    /// The accounts that await their creation. It is nil after the last `account` record.
    var newAccounts: [NewAccount]? = []
    /// The names that must be unique, each with a prefix for its kind.
    var usedNames: Set<ByteString> = []
    var room: ImportedRoom?
    var items: ItemBatch?
    var tokens: [TokenImported] = []
    /// The rooms to forget, after their members' accounts have received all memberships.
    var forgottenRooms: [ForgetRoom] = []
    var fileBytes = 0
    private var recordBytes = 0

    var gateway: Gateway { server.gateway }

    init(_ archive: ArchiveReader, into server: AdminCommands, _ request: ImportRequest) throws {
        guard archive.serverName == server.gateway.settings.serverName else {
            throw archive.failure(
                "The data belongs to \(archive.serverName). Set up a server with that name"
            )
        }
        (self.archive, self.server, self.request) = (archive, server, request)
        startedAt = server.gateway.time
        retention = try server.node.view().reader(.control).retentionPolicy()
        pipeline = ImportPipeline(
            request.check ? nil : server.gateway.commands,
            server.nodeStatus.disk
        )
    }

    /// Loads all records, and closes the import.
    ///
    /// - Parameter progress: Receives the counts once per second, and every note as `note`.
    func run(_ progress: (JSONValue) -> Void) throws -> ImportResponse {
        func sendNotes() {
            for note in report.removeUnsent() { progress(["note": JSONValue(encoding: note)]) }
        }
        defer { sendNotes() }
        var nextProgress = MonotonicTime.zero
        do {
            while let record = try archive.next() {
                try load(record)
                sendNotes()
                guard nextProgress <= .now else { continue }
                nextProgress = MonotonicTime.now.adding(milliseconds: 1_000)
                progress(["records_read": .integer(Int64(recordCount))])
            }
            progress(["records_read": .integer(Int64(recordCount)), "state": "finishing"])
            try finish()
        } catch let error as MatrixError {
            throw archive.failure(error.message)
        }
        return response()
    }

    func submit(_ action: Command.Action, to partition: PartitionID) throws {
        try pipeline.submit(action, to: partition, from: archive.location)
    }

    /// Returns false if an earlier record has used the name.
    func claim(_ name: String) -> Bool { usedNames.insert(ByteString(name)).inserted }

    /// Returns the time in a field. A time in the future becomes the start of the import.
    func pastTime(_ name: StaticString, in fields: JSONView) throws -> WallTime {
        min(startedAt, WallTime(milliseconds: try fields.number(name)))
    }

    private var recordCount: Int { archive.counts.values.reduce(0, +) }

    private func load(_ record: ArchiveRecord) throws {
        let fields = record.fields
        recordBytes += fields.rawBytes.count
        if record.isSimplified {
            let subject = (fields["event_id"] ?? fields["user_id"])?.string
            report.add(
                .changed,
                "Excessive nesting or combining marks were removed.",
                subject: subject
            )
        }
        if record.kind != .account, record.kind != .note { try createAccounts() }
        switch record.kind {
        case .account: try readAccount(fields)
        case .media: try loadMedia(fields)
        case .room: try beginRoom(fields)
        case .event: try loadEvent(fields)
        case .receipt: try loadReceipt(fields)
        case .device: try loadItem(record, loadDevice)
        case .oneTimeKey: try loadItem(record, loadOneTimeKey)
        case .crossSigning: try loadItem(record, loadCrossSigningKeys)
        case .signature: try loadItem(record, loadSignature)
        case .keyBackup: try loadItem(record, loadKeyBackup)
        case .roomKey: try loadItem(record, loadRoomKey)
        case .toDevice: try loadItem(record, loadToDeviceMessage)
        case .accountData: try loadItem(record, loadAccountData)
        case .filter: try loadItem(record, loadFilter)
        case .pusher: try loadItem(record, loadPusher)
        case .forgottenRoom:
            try loadItem(record) {
                forgottenRooms.append(ForgetRoom(userID: $1.userID, roomID: try $0.id("room_id")))
            }
        case .note:
            guard let effect = NoteEffect(rawValue: try fields.requiredText("effect")) else {
                throw MatrixError.badJSON("effect must be omitted, changed or notice")
            }
            let count = max(0, try fields.integer("count") ?? 1)
            try report.add(
                effect,
                fields.requiredText("reason"),
                subject: fields.text("subject"),
                count: count
            )
        }
    }

    private func finish() throws {
        try createAccounts()
        try endRoom()
        try flushItems()
        try waitForOutboxes()
        for command in forgottenRooms where !request.check {
            let home = gateway.node.partition(of: command.userID)
            let row = try server.node.view().reader(home).membership(command.userID, command.roomID)
            if ["leave", "ban"].contains(row?.membership) {
                try submit(.forgetRoom(command), to: home)
            } else {
                let subject = "\(command.userID) \(command.roomID)"
                report.add(.omitted, "The user has not left the forgotten room.", subject: subject)
            }
        }
        for account in accounts.values.sorted(by: { $0.userID < $1.userID }) {
            reportExceededLimits(of: account)
            guard account.isDeactivated else { continue }
            let command = DeactivateAccount(userID: account.userID, erase: false)
            try submit(.deactivateAccount(command), to: gateway.node.partition(of: account.userID))
        }
        try creditUptime()
        try waitForOutboxes()
        state.isOpen = false
        try flushTokens()
        try pipeline.wait()
    }

    /// Counts the time before the import as uptime. Data expires only after the cluster has run for
    /// 90 % of its lifetime, so old data would otherwise stay for almost another lifetime.
    private func creditUptime() throws {
        let hourMilliseconds: UInt64 = 3_600_000
        let now = startedAt.milliseconds / hourMilliseconds
        // Samples whose ages differ by 10 % delay no expiry.
        for age in sequence(first: 0, next: { $0 + 1 + $0 / 10 }).prefix(while: { $0 < now })
            as [UInt64]
        {
            let time = startedAt.subtracting(milliseconds: age * hourMilliseconds)
            try submit(UptimeSample(hours: now - age, time: time).command, to: .audit)
        }
    }

    /// Stores the pending token translations together with the state of the import.
    func flushTokens() throws {
        try submit(.advanceImport(AdvanceImport(to: state, tokens: tokens)), to: .control)
        tokens = []
    }

    /// Waits until all writes are committed, and the partitions have delivered their messages.
    func waitForOutboxes() throws {
        try pipeline.wait()
        var (remaining, deadline) = (UInt64.max, MonotonicTime.now)
        while true {
            let view = server.node.view()
            var count: UInt64 = 0
            for source in gateway.node.map.all {
                for (target, last) in try view.reader(source).outboxNumbers() {
                    let inbox = view.reader(target)
                    count += try last - min(last, inbox.counter(inbox.keys.inboxSequence(source)))
                }
            }
            guard count > 0 else { return }
            if count != remaining {
                (remaining, deadline) = (count, MonotonicTime.now.adding(milliseconds: 300_000))
            }
            guard MonotonicTime.now < deadline else {
                throw ArchiveFailure("The partitions make no progress. See the server log.")
            }
            usleep(50_000)
        }
    }

    private func response() -> ImportResponse {
        var response = ImportResponse(
            source: archive.source,
            records: ArchiveRecordKind.allCases.filter { $0 != .note }.compactMap { kind in
                archive.counts[kind].map { .init(kind: kind.rawValue, count: Int64($0)) }
            }
        )
        if request.check {
            // A record is stored in the log, in the state store and in a Raft snapshot.
            let needed = fileBytes + 3 * recordBytes + recordCount * Self.cost.recordDiskBytes
            let disk = server.nodeStatus.disk
            // Each command and each file costs a sync of the disk.
            let work = recordCount + 20 * (pipeline.commandCount + (archive.counts[.media] ?? 0))
            let seconds =
                work * Self.cost.recordMicroseconds / 1_000_000 + fileBytes
                / Self.cost.fileBytesPerSecond
            response.expectedSeconds = Int64(seconds + 2)
            (response.expectedDiskBytes, response.freeDiskBytes) = (
                Int64(needed), Int64(clamping: disk.freeBytes)
            )
            if UInt64(needed) + disk.uploadReserveBytes > disk.freeBytes {
                report.add(.notice, "The data directory has too little free space for the import.")
            }
        }
        if fileBytes > server.configuration.media.bytes {
            report.add(
                .notice,
                "The files exceed the limit of the server. Raise `media.max_total_bytes`."
            )
        }
        response.notes = report.totals
        return response
    }
}

/// Accessors for the required fields of a record.
extension JSONView {
    func id<ID: MatrixIdentifier>(_ name: StaticString) throws(MatrixError) -> ID {
        let text = try requiredText(name)
        guard let id = ID(text) else { throw .invalidParam("\(name) is malformed or too long") }
        return id
    }

    /// Returns a text of at most 255 bytes.
    func key(_ name: StaticString) throws(MatrixError) -> ByteString {
        let text = try requiredText(name)
        try MatrixError.checkKey(text, "\(name)")
        return ByteString(text)
    }

    /// Returns an integer, or 0 for a negative one.
    func number(_ name: StaticString) throws(MatrixError) -> UInt64 {
        guard let number = try integer(name) else { throw .missingParam("\(name)") }
        return UInt64(clamping: number)
    }

    /// Returns an object as canonical JSON of at most `limit` bytes. It may contain any number.
    func json(_ name: StaticString, limit: Int = 1 << 20) throws(MatrixError) -> [UInt8] {
        let bytes = try requiredObject(name).canonicalContent(strict: false)
        guard bytes.count <= limit else { throw .tooLarge("\(name) is larger than \(limit) bytes") }
        return bytes
    }
}
