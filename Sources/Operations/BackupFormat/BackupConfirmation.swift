package import Primitives

/// The last confirmed state of one backup target. The node that ships the backup broadcasts it, so
/// that the other nodes can report it while the target does not respond.
package struct BackupConfirmation: PeerPayload {
    package static var kind: UInt8 { 40 }
    package var lane: PeerLane { .requests }
    /// The message does not name its sender.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    package let targetID: [UInt8]
    package let signedManifest: [UInt8]
    /// The time of the first failure since the target was last confirmed.
    package let failingSince: WallTime?
    /// The uploaded files that the target lacks now.
    package let files: BackupManifest.Files

    package init(
        targetID: [UInt8],
        signedManifest: [UInt8],
        failingSince: WallTime?,
        files: BackupManifest.Files
    ) {
        self.targetID = targetID
        self.signedManifest = signedManifest
        self.failingSince = failingSince
        self.files = files
    }

    package func encode(into writer: inout ByteWriter) {
        writer.blob(targetID)
        writer.blob(signedManifest)
        writer.varint(failingSince ?? WallTime.zero)
        writer.varint(files.waiting)
        writer.varint(files.since)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        targetID = Array(try reader.blob())
        signedManifest = Array(try reader.blob())
        let time = try reader.wallTime()
        failingSince = time == .zero ? nil : time
        files = .init(waiting: try reader.count(limit: .max), since: try reader.wallTime())
    }
}
