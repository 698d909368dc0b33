import AdminDefinitions
import AdminProtocol
package import AuditLog
package import Primitives
import Platform

/// A formatter that converts audit entries to syslog messages (RFC 5424) with octet-counting
/// framing (RFC 5425). Messages contain only printable ASCII.
package struct SyslogFormat: Sendable {
    /// The "log audit" facility of RFC 5424.
    private static let facility = 13
    private let host: String

    package init(host: String) { self.host = host }

    package func frame(_ decrypted: DecryptedAuditEntry) -> [UInt8] {
        let entry = decrypted.entry
        // `sequenceId` has 31 bits and wraps around. The `number` in the message body does not
        // wrap.
        let sequence = (decrypted.number - 1) % UInt64(Int32.max) + 1
        return frame(
            AdminValue(encoding: decrypted.response),
            as: entry.action,
            at: entry.time,
            isWarning: entry.outcome == "failed" || entry.outcome == "denied",
            data: "[meta sequenceId=\"\(sequence)\"]"
        )
    }

    /// Formats a checkpoint, so that the syslog receiver keeps an independent copy of it.
    package func frame(_ checkpoint: Checkpoint, at time: WallTime) -> [UInt8] {
        frame(["checkpoint": .string(checkpoint.note)], as: "checkpoint", at: time)
    }

    private func frame(
        _ value: AdminValue,
        as kind: String,
        at time: WallTime,
        isWarning: Bool = false,
        data: String = "-"
    ) -> [UInt8] {
        let priority = Self.facility * 8 + (isWarning ? 4 : 5)
        let head = "<\(priority)>1 \(utc(time)) \(headerField(host, 255)) warbler -"
        var message = Array("\(head) \(headerField(kind, 32)) \(data) ".utf8)
        for unit in value.json().utf16 {
            if (0x20..<0x7F).contains(unit) {
                message.append(UInt8(unit))
            } else {
                message += "\\u\(String(0x1_0000 + Int(unit), radix: 16).dropFirst())".utf8
            }
        }
        return Array("\(message.count) ".utf8) + message
    }

    private func headerField(_ text: String, _ bytesMax: Int) -> String {
        let bytes = text.utf8.filter { (0x21..<0x7F).contains($0) }.prefix(bytesMax)
        return bytes.isEmpty ? "-" : String(decoding: bytes, as: UTF8.self)
    }
}
