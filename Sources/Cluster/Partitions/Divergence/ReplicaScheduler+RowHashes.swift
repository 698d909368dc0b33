import Homeserver
package import Primitives
import Projections
import Raft

/// Finds a replica that has written a wrong row, within seconds.
///
/// 1. Each node reports the sum of its replicas' recent `ChangeHash` values once a second.
/// 2. A replica with a different sum for the same entries responds with that sum. Both replicas then
///    repeat the span in their reports, so that all other replicas compare it too.
/// 3. A replica that differs from an agreeing quorum of other voters asks them for their consent,
///    and is then discarded.
extension ReplicaScheduler {
    /// The interval between reports (1 s).
    private static var rowHashTicks: UInt64 { 10 }

    /// Returns an empty report, or nil if this node has no peers or may not send the message yet.
    private func makeRowHashReport() -> RowHashReport? {
        guard let own = peerTracker.own, !peerTracker.nodes.isEmpty else { return nil }
        let report = RowHashReport(from: own, release: ByteString(settings.release.version))
        return featureLevel >= report.requiredLevel ? report : nil
    }

    /// Sends the periodic report, and continues the discards that had to wait. Call it on each tick.
    mutating func reportRowHashes(_ reading: ClockReading, _ output: inout SchedulerOutput) throws {
        guard tick.isMultiple(of: Self.rowHashTicks) else { return }
        var report = makeRowHashReport()
        for id in partitions {
            if report != nil {
                let spans = with(id) { [tick] in $0.spansToReport(tick) }
                report?.spans += spans ?? []
            }
            guard let verdict = with(id, { $0.discarding.verdict }) ?? nil,
                let request = try discard(verdict, needsConsent: report != nil, reading, &output)
            else { continue }
            report?.discards.append(request)
        }
        guard let report, !report.isEmpty else { return }
        for node in peerTracker.nodes { output.peerMessages.append((node, .rowHashes(report))) }
    }

    mutating func take(
        _ report: RowHashReport,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws {
        guard var response = makeRowHashReport() else { return }
        let tick = tick
        if report.release == response.release {
            for span in report.spans where span.replica.node == report.from {
                let own = with(span.partition) { $0.compare(span, tick, &output) }
                if let own = own ?? nil { response.responses.append(own) }
            }
            for span in report.responses where span.replica.node == report.from {
                with(span.partition) { _ = $0.compare(span, tick, &output) }
            }
        }
        response.consents = report.discards.filter { request in
            with(request.partition) { $0.consent(to: request, tick) } == true
        }
        for consent in report.consents {
            let verdict = with(consent.partition) { replica -> Divergence? in
                guard consent.replica == replica.raft.id, consent.tick <= tick else { return nil }
                replica.discarding.consents[report.from] = consent.tick
                return replica.discarding.verdict
            }
            if let verdict = verdict ?? nil {
                try discard(verdict, needsConsent: true, reading, &output)
            }
        }
        if !response.isEmpty { output.peerMessages.append((report.from, .rowHashes(response))) }
    }

    /// Counts a row as a change of the next entry that a replica applies. The simulator uses this
    /// to imitate a defect.
    package mutating func addToNextEntry(_ key: [UInt8], _ value: [UInt8], of id: PartitionID) {
        with(id) { $0.projector.batch.hash.put(key, value) }
    }
}
