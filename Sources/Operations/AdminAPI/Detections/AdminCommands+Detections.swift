import AdminProtocol
import GatewayCore
import Homeserver
import MatrixModel
import Primitives
import Queries

/// The commands that list and dismiss detections, and the report of admin commands to anomaly
/// detection.
extension AdminCommands {
    /// The permissions whose commands grant access, or export or destroy data.
    private static let sensitiveActions: [AccessAction] = [
        .assignRoles, .manageIPRules, .eraseUsers, .eraseRooms, .exportHolds, .manageRetention,
        .stopBackups, .manageAudit,
    ]
    /// The commands with which an intruder keeps access or hides an attack.
    private static let sensitiveCommands = ["token.create", "alert.silence", "detection.dismiss"]

    func listDetections(
        _ request: DetectionListRequest
    ) throws -> DetectionListResponse {
        let now = gateway.time
        let all = try waiting { [gateway] in try await gateway.reading.latestDetections(at: now) }
        let wanted = all.reversed().filter { request.all || $0.row.isOpen(at: now) }
        return DetectionListResponse(
            detections: wanted.map { stored in
                let (row, subject) = (stored.row, stored.detection.subject)
                return DetectionSummary(
                    id: row.id.raw,
                    kind: row.kind.name,
                    state: row.isDismissed ? .dismissed : row.isOpen(at: now) ? .open : .ended,
                    detectedAt: Int64(clamping: row.detectedAt.milliseconds),
                    endsAt: Int64(clamping: row.endsAt.milliseconds),
                    userID: subject.userID?.raw,
                    network: subject.networkText,
                    response: row.response.name,
                    evidence: stored.detection.evidence
                )
            }
        )
    }

    /// Dismisses a detection.
    ///
    /// - Parameter user: The remote caller, or nil on the admin socket.
    func dismissDetection(
        _ request: IDRequest,
        by user: UserID?
    ) throws -> IDResponse {
        guard request.id.utf8.count <= 64 else {
            throw AdminFailure.badArgument(
                "Invalid detection ID. Run `warbler detection list` to see the IDs."
            )
        }
        // A dismissal also hides the suspect's further commands for up to an hour.
        if let user,
            try listDetections(DetectionListRequest(all: true)).detections.contains(where: {
                $0.id == request.id && $0.userID == user.raw
                    && $0.kind == DetectionKind.privilegedAction.name
            })
        {
            throw AdminFailure.denied(
                "You cannot dismiss a detection of your own commands. Ask another administrator, "
                    + "or run the command on a node."
            )
        }
        _ = try submit(
            .dismissDetection(DismissDetection(id: ByteString(request.id))),
            to: .control
        )
        return IDResponse(id: request.id, state: "dismissed")
    }

    /// Reports an authorized remote command to anomaly detection, if the command changes something.
    ///
    /// - Throws: `AdminFailure` if a detection throttles the caller.
    func observe(_ request: AdminRequest, _ rule: CommandRule) throws {
        guard let user = request.remoteUser, rule.audit != .unaudited, rule.audit != .read else {
            return
        }
        let action = Activity.AdminAction(
            userID: user,
            command: rule.name,
            isSensitive: rule.grantsAccess(request) || Self.sensitiveActions.contains(rule.action)
                || Self.sensitiveCommands.contains(rule.name)
        )
        do throws(MatrixError) {
            try gateway.observe(action)
        } catch {
            throw AdminFailure(
                code: "M_LIMIT_EXCEEDED",
                message: """
                    Your commands are throttled because of unusual activity. Wait one minute, or \
                    ask another administrator to run `warbler detection dismiss`.
                    """
            )
        }
    }
}
