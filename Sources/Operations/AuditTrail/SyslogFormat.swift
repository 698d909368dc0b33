import AdminProtocol
package import AuditLog
import MatrixModel
import Platform
package import Primitives

/// A formatter that converts audit entries and log lines to syslog messages (RFC 5424) with
/// octet-counting framing (RFC 5425). Messages contain only printable ASCII.
package struct SyslogFormat: Sendable {
    /// The "log audit" facility of RFC 5424.
    private static let facility = 13
    /// The "system daemons" facility.
    private static let logFacility = 3
    private let host: String

    package init(host: String) { self.host = host }

    package func frame(_ decrypted: DecryptedAuditEntry) -> [UInt8] {
        let entry = decrypted.entry
        // `sequenceId` has 31 bits and wraps around. The `number` in the message body does not
        // wrap.
        let sequence = (decrypted.number - 1) % UInt64(Int32.max) + 1
        return frame(
            JSONValue(encoding: decrypted.response),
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

    /// Formats a line of the server log or of the access log.
    ///
    /// - Parameter kind: The `MSGID` field, which names the log.
    package func frame(
        logLine line: String,
        as kind: String,
        severity: Int,
        process: Int32,
        at time: WallTime
    ) -> [UInt8] {
        let head = "<\(Self.logFacility * 8 + severity)>1 \(utc(time)) \(headerField(host, 255))"
        let text = line.utf8.last == 0x0A ? String(line.dropLast()) : line
        return frame(header: "\(head) warblerd \(process) \(headerField(kind, 32)) - ", text)
    }

    private func frame(
        _ value: JSONValue,
        as kind: String,
        at time: WallTime,
        isWarning: Bool = false,
        data: String = "-"
    ) -> [UInt8] {
        let priority = Self.facility * 8 + (isWarning ? 4 : 5)
        let head = "<\(priority)>1 \(utc(time)) \(headerField(host, 255)) warbler -"
        return frame(header: "\(head) \(headerField(kind, 32)) \(data) ", value.json())
    }

    private func frame(header: String, _ text: String) -> [UInt8] {
        var message = Array(header.utf8)
        for unit in text.utf16 {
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
