import AdminProtocol
import AuditLog
import ClusterService
import Commands
import DataRemoval
import Encryption
import GatewayCore
import Homeserver
import MatrixModel
import Media
import MultiRaft
import Primitives
import Projections
import Queries

/// The commands that place, lift, list and export legal holds.
///
/// An approval permits one command, but an export needs many. `hold.export` therefore returns a
/// ticket, which `hold.read` requires. A ticket has the form `EXPIRY.SCOPE.MAC`. Its scope is the
/// end of the exported timeline or a media ID. It is valid for one caller and one hold.
///
/// The scope for a remote caller is `END~SECRET` or `MEDIA~END~SECRET`. The
/// server stores a hash of the last two parts, so the server keys cannot replace the approval.
extension AdminCommands {
    private static var ticketMilliseconds: UInt64 { millisecondsPerDay }
    private static var exportPageBytes: Int { 2 << 20 }

    func placeHold(_ request: RoomRequest) throws -> LegalHoldResponse {
        let roomID = try request.room()
        let hold = try waiting { [gateway] in
            try await LegalHolds(gateway.commands).placeLegalHold(on: roomID)
            return try await gateway.reading.latest([roomID]).legalHold(on: roomID)
        }
        return Self.response(roomID, hold)
    }

    func liftHold(
        _ request: HoldLiftRequest,
        by caller: AdminCaller
    ) throws -> LegalHoldResponse {
        let roomID = try RoomRequest(roomID: request.roomID).room()
        let isRemote = caller.remoteUser != nil
        try waiting { [gateway] in
            if request.withReplacements {
                try await LegalHolds(gateway.commands).liftLegalHolds(
                    inheritedFrom: roomID,
                    withGrace: isRemote
                )
            }
            try await LegalHolds(gateway.commands).liftLegalHold(on: roomID, withGrace: isRemote)
        }
        return Self.response(roomID, nil)
    }

    func listHolds(as role: Role) throws -> LegalHoldListResponse {
        let view = try waiting { [gateway] in try await gateway.reading.legalHolds() }
        let rooms = role.has(.moderateRooms) ? gateway.reading.localView() : nil
        let holds = view.holds.sorted { $0.row.placedAt < $1.row.placedAt }.map { hold in
            var response = Self.response(hold.name, hold.row)
            response.roomName = rooms?.title(of: hold.name)
            return response
        }
        return LegalHoldListResponse(holds: holds)
    }

    private static func response(_ roomID: RoomID, _ hold: LegalHoldRow?) -> LegalHoldResponse {
        LegalHoldResponse(
            roomID: roomID,
            placedAt: hold.map { Int64(clamping: $0.placedAt.milliseconds) }
        )
    }

    // MARK: Export

    func beginHoldExport(
        _ request: RoomRequest,
        by caller: AdminCaller
    ) throws -> HoldExportResponse {
        let roomID = try request.room()
        let (_, tickets) = try heldRoom(roomID, for: caller)
        let index = try waiting { [gateway] in
            try await gateway.reading.latestIndex(of: gateway.node.map.partition(of: roomID))
        }
        let expiry = gateway.time.adding(milliseconds: Self.ticketMilliseconds)
        let end = "\(StreamPosition.after(index).raw)"
        let scope = try waiting { [gateway, user = caller.remoteUser] () -> String in
            guard let user else { return end }
            let export = "\(end)~\(hexadecimal(gateway.node.random(16)))"
            try await IssuedCredentials(gateway.commands).recordIssue(
                of: tickets.hash(of: export, by: user),
                until: expiry
            )
            return export
        }
        return HoldExportResponse(
            ticket: tickets.ticket(for: scope, until: expiry),
            roomID: roomID.raw
        )
    }

    func readHeldContent(
        _ request: HoldReadRequest,
        by caller: AdminCaller
    ) throws -> HoldReadResponse {
        let roomID = try RoomRequest(roomID: request.roomID).room()
        let (view, tickets) = try heldRoom(roomID, for: caller)
        let refusal = AdminFailure.denied(
            "The export is not approved or has expired. Run `warbler hold export`."
        )
        guard let (scope, expiry) = tickets.verify(request.ticket), gateway.time < expiry else {
            throw refusal
        }
        let parts = scope.split(separator: "~").map { String($0) }
        let export = parts.suffix(2).joined(separator: "~")
        if let user = caller.remoteUser {
            let hash = tickets.hash(of: export, by: user)
            let isIssued = try waiting { [gateway] in
                try await IssuedCredentials(gateway.commands).hasIssued(hash)
            }
            guard isIssued else { throw refusal }
        }
        // The scope of a page starts with a position, which is also a valid ID of an imported file.
        if let id = MediaID(parts.first ?? ""), parts.count > 2 || id.partitionHint != nil {
            return try readFile(id, from: Int(max(0, request.from)))
        }
        let suffix = parts.count > 1 ? "~" + export : ""
        let start = StreamPosition(UInt64(max(0, request.from)))
        let end = StreamPosition(UInt64(parts.suffix(2).first ?? "") ?? 0)
        let page = try waiting {
            try view.heldEventsPage(
                of: roomID,
                from: start,
                to: end,
                bytesMax: Self.exportPageBytes
            )
        }
        return HoldReadResponse(
            data: Base64.encode(page.lines),
            files: page.mediaIDs.sorted().map {
                HoldReadResponse.File(
                    id: $0.raw,
                    ticket: tickets.ticket(for: $0.raw + suffix, until: expiry)
                )
            },
            next: page.next.map { Int64(clamping: $0.raw) }
        )
    }

    /// Reads a part of a file, even if the file is quarantined.
    private func readFile(_ id: MediaID, from offset: Int) throws -> HoldReadResponse {
        let library = nodeStatus.blobReplicator.library
        return try waiting { [gateway] in
            // The entry of the command cannot name the file, which only the secret ticket identifies.
            if var event = AuditScope.event {
                event.action = "hold.read-file"
                event.personal.append(AuditDetail("file", id.abbreviation))
                try await gateway.record(event)
            }
            guard let row = try await gateway.reading.mediaRow(id),
                let view = try gateway.reading.media(id, row)
            else { return HoldReadResponse(data: nil) }
            let file = try await library.open(view.stored, with: view.key)
            let start = min(offset, file.size)
            let end = min(start + Self.exportPageBytes, file.size)
            do {
                return HoldReadResponse(
                    data: Base64.encode(try await file.read(start..<end)),
                    next: end < file.size ? Int64(end) : nil
                )
            } catch {
                library.repair(view.stored)
                throw error
            }
        }
    }

    private func heldRoom(
        _ roomID: RoomID,
        for caller: AdminCaller
    ) throws -> (ReadView, ExportTickets) {
        let (view, hold) = try waiting { [gateway] () -> (ReadView, LegalHoldRow) in
            let view = try await gateway.reading.latest([roomID])
            guard let hold = try view.legalHold(on: roomID) else {
                throw MatrixError.notHeld(roomID)
            }
            return (view, hold)
        }
        let secret = try node.uncompromisedSecret(.pepper)
        let tickets = ExportTickets(
            key: Cipher.derive(from: secret, for: .holdExportTicket),
            binding: [caller.remoteUser?.raw ?? "", roomID.raw, "\(hold.placedAt.milliseconds)"]
        )
        return (view, tickets)
    }
}

/// The issuer and verifier of one caller's tickets for one legal hold.
private struct ExportTickets {
    let key: SecretKey
    let binding: [String]

    func hash(of export: String, by user: UserID) -> CredentialHash {
        var writer = ByteWriter(reserving: 256)
        writer.strings(binding + [export])
        return CredentialHash(.holdExport, of: user, writer.bytes)
    }

    func ticket(for scope: String, until expiry: WallTime) -> String {
        let claim = "\(expiry.milliseconds).\(scope)"
        var writer = ByteWriter(reserving: 256)
        writer.strings(binding + [claim])
        return "\(claim).\(hexadecimal(Cipher.hmacSHA256(key: key, writer.bytes)))"
    }

    /// Returns the scope and the expiry time of a ticket, or nil if it is not authentic.
    func verify(_ text: String) -> (String, WallTime)? {
        guard text.utf8.count <= 256 else { return nil }
        let parts = text.split(separator: ".")
        guard parts.count == 3, let milliseconds = UInt64(parts[0]) else { return nil }
        let (scope, expiry) = (String(parts[1]), WallTime(milliseconds: milliseconds))
        let expected = ticket(for: scope, until: expiry)
        return Cipher.constantTimeEquals(Array(expected.utf8), Array(text.utf8))
            ? (scope, expiry) : nil
    }
}
