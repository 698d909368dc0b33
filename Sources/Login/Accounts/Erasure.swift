import Commands
import Configuration
import DataRemoval
package import GatewayCore
import HTTPService
import Homeserver
package import Localization
package import MatrixModel
import Primitives
import Projections
import Queries

/// A service that erases deactivated accounts, and records erasures so that they are completed
/// after a crash.
struct Erasures: Sendable {
    private let commands: CommandClient
    private let notices: ServerNotices
    private let random: @Sendable (Int) -> [UInt8]

    init(_ gateway: Gateway) {
        commands = gateway.commands
        notices = ServerNotices(gateway)
        random = gateway.node.random
    }

    /// Destroys the key of a deactivated account and the keys of its server notice rooms and its
    /// private rooms with assistants. Everything encrypted with them becomes unreadable on every
    /// replica and in every log and backup.
    ///
    /// - Throws: `ErasureDeferred` if a room that is under a legal hold needs the key.
    func erase(_ account: AccountView, keeping shared: SharedRoomState) async throws {
        let noticeKeyIDs: [UInt64]
        do {
            noticeKeyIDs = try await notices.noticeKeys(of: account.userID)
            if !commands.reading.isErased(account) {
                try await AuditScope.recording(nil) {
                    try await shared.preserve(sentBy: account.userID)
                }
            }
        } catch {
            throw commands.matrixError(of: error, "notice")
        }
        do {
            try await LegalHolds(commands).destroyKeys([account.keyID] + noticeKeyIDs) { holds in
                try checkErasure(of: account, against: holds)
                try await retainHeldFiles(of: account, under: holds)
                return true
            }
        } catch let deferred as ErasureDeferred {
            try await commands.record([AuditEvent("hold.defer-erasure", subject: account.userID)])
            throw deferred
        }
        try await commands.removeFromGroups(account.userID)
        // Except for held files, the user's files can no longer be decrypted. If this call fails,
        // each partition's leader removes them later.
        _ = try? await MediaRemoval(commands).removeMedia(of: account.userID)
    }

    /// Moves the files that held rooms refer to under the key of the server's account.
    private func retainHeldFiles(of account: AccountView, under holds: LegalHoldView) async throws {
        guard !commands.reading.isErased(account) else { return }
        let user = account.userID
        let ids = try holds.heldFiles(of: user).keys.sorted()
        guard !ids.isEmpty else { return }
        try await AuditScope.recording(nil) {
            let keyID = try await notices.noticesUser(named: "").keyID
            for id in ids {
                _ = try await commands.perform(
                    .retainHeldFile(RetainHeldFile(userID: user, mediaID: id.raw, keyID: keyID)),
                    in: commands.node.partition(of: user)
                )
            }
        }
        try await commands.record([AuditEvent("hold.retain-files", subject: user)])
    }

    /// Throws `ErasureDeferred` if a held room needs the key of an account.
    func checkErasure(of account: AccountView, against holds: LegalHoldView) throws {
        guard !commands.reading.isErased(account) else { return }
        let user = account.userID
        // These rooms are erased with the user, even if the user never joined them.
        let own = (notices.noticeRoomIDs(of: user) + notices.assistantRoomIDs(of: user)).first {
            holds.contains($0)
        }
        guard let room = try own ?? holds.room(needingKeyOf: user) else { return }
        throw ErasureDeferred(by: room)
    }

    /// Records the start of an erasure that needs no approval, and runs its steps. If they are
    /// interrupted, `RoleAdministration.execute` completes the erasure later.
    func erasing(_ subject: ByteString, _ steps: () async throws -> Void) async throws {
        let id = newApprovalID()
        try await advanceUnaudited(.request, id, subject)
        try await completing(id, subject, steps)
    }

    /// Runs the steps of a recorded erasure, and then deletes the record.
    func completing(
        _ id: String,
        _ subject: ByteString,
        _ steps: () async throws -> Void
    ) async throws {
        try await withdrawingIfRejected(id, subject, steps)
        try await advanceUnaudited(.finish, id, subject)
    }

    /// Runs `steps`, and deletes a request if they are rejected, as for the last owner. The request
    /// remains if their outcome is unknown.
    func withdrawingIfRejected(
        _ id: String,
        _ subject: ByteString,
        _ steps: () async throws -> Void
    ) async throws {
        do {
            try await steps()
        } catch let error as MatrixError where error.status < 500 {
            try? await advanceUnaudited(.remove, id, subject)
            throw error
        }
    }

    func newApprovalID() -> String { hexadecimal(random(6)) }

    /// Performs a step that accompanies an action with its own audit entries.
    func advanceUnaudited(
        _ step: AdvanceApproval.Step,
        _ id: String,
        _ subject: ByteString
    ) async throws {
        let command = AdvanceApproval(step, id: id, subject: subject, by: nil, at: commands.time)
        _ = try await AuditScope.recording(nil) {
            try await commands.perform(.advanceApproval(command), in: .control)
        }
    }
}

/// Self-service deactivation and erasure.
extension AccountCall {
    /// Returns whether a user may ask for their own erasure now. See `RoleDirectory.mayEraseItself`.
    package func mayAskForErasure(_ user: UserID) async throws -> Bool {
        if settings.approvals.selfServiceErasure { return true }
        return try await RoleDirectory(gateway).mayEraseItself(user)
    }

    /// Deactivates the caller's account. With `erase`, also erases it or asks the administrators
    /// to approve its erasure, depending on the settings.
    package func deactivate(confirmedBy proof: some AccountProof, erase: Bool) async throws {
        let (user, subject) = (proof.userID, ByteString(proof.userID))
        try base.require(\.closeOwnAccount, to: "deactivate accounts", as: user)
        func close(erasing: Bool) async throws {
            let account = try await gateway.account(user)
            try await RoleDirectory(gateway).keepingAnOwner(without: user) {
                try await perform(
                    .deactivateAccount(DeactivateAccount(userID: user, erase: erasing)),
                    confirmedBy: proof
                )
            }
            if let account { await EmailDirectory(accounts).removeEntry(of: account) }
        }
        guard erase else { return try await close(erasing: false) }
        guard settings.approvals.selfServiceErasure else {
            do {
                try await Erasures(gateway).erasing(subject) {
                    try await close(erasing: true)
                    if let account = try await gateway.account(user) {
                        try await Erasures(gateway).erase(account, keeping: accounts.sharedState)
                    }
                }
            } catch is ErasureDeferred {
                // The response must not reveal the hold to the user.
            }
            return
        }
        // The request is stored first, because a deactivated user cannot try again.
        let roles = RoleAdministration(accounts, by: user)
        let event = AuditEvent(
            "account.request-erasure",
            actor: user,
            address: request.remoteAddress.description
        )
        let id = try await AuditScope.recording(event) {
            try await roles.advance(
                .request,
                Erasures(roles.gateway).newApprovalID(),
                subject,
                .selfErasure
            )
        }
        try await Erasures(gateway).withdrawingIfRejected(id, subject) {
            try await close(erasing: false)
        }
        // The daily reminder makes up for a notice that is lost here.
        try? await roles.notifyApprovers(of: roles.approval(id))
    }
}

extension PageLanguage {
    /// The explanation that a user reads before asking for an erasure that needs approval.
    package var erasureAfterApproval: String {
        t(
            "Your account is deactivated at once. Your messages and files are erased only if an administrator approves the erasure."
        )
    }

    /// The explanation that a user reads before an immediate erasure.
    package var erasureAtOnce: String {
        t("An erasure takes effect at once, for all room members, and cannot be undone.")
    }

    /// The error message for a user who may not erase their account yet.
    package var eraseLater: String {
        t(
            "This account cannot be erased yet, because an administrator granted access to it in the last 24 hours. Try again tomorrow."
        )
    }
}
