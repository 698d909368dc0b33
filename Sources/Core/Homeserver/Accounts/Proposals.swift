package import Encryption
package import MatrixModel
package import Primitives
package import Projections

/// A message that an AI agent has proposed, and that is sent only if the user approves it.
///
/// A user has `slotCount` rows. A new proposal replaces one that is decided or has expired.
package struct ProposalRow: Row {
    package static let slotCount: UInt8 = 16
    package static let idCount = 16
    package static let lifetimeMilliseconds: UInt64 = 10 * 60 * 1_000

    /// The user's decision.
    package enum State: UInt8, Sendable {
        case pending = 0
        case approved = 1
        case rejected = 2

        init(from reader: inout ByteReader) throws(DecodeError) {
            let number = try reader.u8()
            guard let state = State(rawValue: number) else { throw .unknownKind(UInt64(number)) }
            self = state
        }
    }

    /// A random value of `idCount` bytes.
    package let id: [UInt8]
    package let expiresAt: WallTime
    package var state: State
    /// The message and its grant, encrypted with the user key.
    package let ciphertext: [UInt8]

    package init(id: [UInt8], expiresAt: WallTime, state: State, ciphertext: [UInt8]) {
        self.id = id
        self.expiresAt = expiresAt
        self.state = state
        self.ciphertext = ciphertext
    }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(id)
        writer.varint(expiresAt)
        writer.u8(state.rawValue)
        writer.blob(ciphertext)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        id = Array(try reader.blob())
        expiresAt = try reader.wallTime()
        state = try State(from: &reader)
        ciphertext = Array(try reader.blob())
    }
}

/// A fact that stores a proposal in one of a user's slots.
package struct ProposalStored: FactPayload {
    package static var kind: UInt8 { 178 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var slot: UInt8
    package var row: ProposalRow

    package init(userID: UserID, slot: UInt8, row: ProposalRow) {
        self.userID = userID
        self.slot = slot
        self.row = row
    }

    package var encryptedItems: [[UInt8]] { [row.ciphertext] }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.u8(slot)
        row.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        slot = try reader.u8()
        row = try ProposalRow(from: &reader)
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        rows.put(rows.keys.proposal(userID, slot), row)
    }
}

/// A fact that approves or rejects the proposal in one of a user's slots.
package struct ProposalDecided: FactPayload {
    package static var kind: UInt8 { 179 }
    package var restoreRule: RestoreRule { .undo }
    package var userID: UserID
    package var slot: UInt8
    package var isApproved: Bool

    package init(userID: UserID, slot: UInt8, isApproved: Bool) {
        self.userID = userID
        self.slot = slot
        self.isApproved = isApproved
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.u8(slot)
        writer.bool(isApproved)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        slot = try reader.u8()
        isApproved = try reader.bool()
    }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        let key = rows.keys.proposal(userID, slot)
        guard var row = try rows[key] else { return }
        row.state = isApproved ? .approved : .rejected
        rows.put(key, row)
    }
}

/// A command that encrypts and stores a proposal. It is rejected with `M_USER_LIMIT_EXCEEDED` if
/// all of the user's slots hold pending proposals.
package struct StoreProposal: UserCommand {
    package static var kind: UInt8 { 178 }
    package var userID: UserID
    package var id: [UInt8]
    package var content: [UInt8]

    package init(userID: UserID, id: [UInt8], content: [UInt8]) {
        self.userID = userID
        self.id = id
        self.content = content
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(id)
        writer.blob(content)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        id = Array(try reader.blob())
        content = Array(try reader.blob())
    }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        try decider.withKey(userID) { decider, key in
            let now = context.logTime
            let free = try decider.rows.proposalSlots(of: userID).filter { _, row in
                row.map { $0.state != .pending || $0.expiresAt <= now } ?? true
            }
            // The oldest slot is reused, so that recent decisions remain visible.
            let oldest = free.min { ($0.row?.expiresAt ?? .zero) < ($1.row?.expiresAt ?? .zero) }
            guard let slot = oldest?.slot else {
                return .rejected(.limitReached("Too many proposals are waiting for approval."))
            }
            let row = ProposalRow(
                id: id,
                expiresAt: now.adding(milliseconds: ProposalRow.lifetimeMilliseconds),
                state: .pending,
                ciphertext: decider.encrypt(content, .proposal(userID, id), key)
            )
            let fact = ProposalStored(userID: userID, slot: slot, row: row)
            return .append([.proposalStored(fact)], .done)
        }
    }
}

/// A command that approves or rejects a proposal. Only the first decision succeeds.
package struct DecideProposal: UserCommand {
    package static var kind: UInt8 { 179 }
    package var userID: UserID
    package var id: [UInt8]
    package var isApproved: Bool

    package init(userID: UserID, id: [UInt8], isApproved: Bool) {
        self.userID = userID
        self.id = id
        self.isApproved = isApproved
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(userID)
        writer.blob(id)
        writer.bool(isApproved)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        userID = try reader.string()
        id = Array(try reader.blob())
        isApproved = try reader.bool()
    }

    package var scopes: [ByteString] { [ByteString(userID)] }

    package func decide(in decider: inout Decider, _ context: DecisionContext) throws -> Decision {
        let found = try decider.rows.proposalSlots(of: userID).first { $0.row?.id == id }
        guard let found, let row = found.row, row.state == .pending, context.logTime < row.expiresAt
        else { return .rejected(.notFound("The proposal has expired or is already decided.")) }
        let fact = ProposalDecided(userID: userID, slot: found.slot, isApproved: isApproved)
        return .append([.proposalDecided(fact)], .done)
    }
}

extension ItemBinding {
    package static func proposal(_ user: UserID, _ id: [UInt8]) -> ItemBinding {
        ItemBinding(user: user.raw, kind: .other, name: "proposal\u{0}\(hexadecimal(id))")
    }
}

extension StateKeys {
    func proposal(_ user: UserID, _ slot: UInt8) -> RowKey<ProposalRow> {
        RowKey(key(.proposal).text(user).u64(UInt64(slot)))
    }
}

extension StateReader {
    /// Returns every slot of a user. The row of an unused slot is nil.
    package func proposalSlots(of user: UserID) throws -> [(slot: UInt8, row: ProposalRow?)] {
        try (0..<ProposalRow.slotCount).map { ($0, try self[keys.proposal(user, $0)]) }
    }
}
