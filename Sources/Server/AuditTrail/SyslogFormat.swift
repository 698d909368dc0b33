import AdminProtocol
package import AuditLog
package import Primitives
import Platform

/// Lines as messages of RFC 5424, framed by their length as RFC 5425 has it. All of a message is printable ASCII.
package struct SyslogFormat: Sendable {
    /// "log audit"
    private static let facility = 13
    private let host: String

    package init(host: String) { self.host = host }

    package func frame(_ shown: ShownLine) -> [UInt8] {
        let line = shown.line
        // The field has 31 bits; `number` in the text goes on.
        let sequence = (shown.number - 1) % UInt64(Int32.max) + 1
        return frame(
            shown.value,
            as: line.action,
            at: line.time,
            isWarning: line.outcome == "failed" || line.outcome == "denied",
            data: "[meta sequenceId=\"\(sequence)\"]"
        )
    }

    /// Makes the receiver one more who keeps checkpoints.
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
        let head = "<\(priority)>1 \(utc(time)) \(word(host, 255)) warbler -"
        var message = Array("\(head) \(word(kind, 32)) \(data) ".utf8)
        for unit in value.json().utf16 {
            if (0x20..<0x7F).contains(unit) {
                message.append(UInt8(unit))
            } else {
                message += "\\u\(String(0x1_0000 + Int(unit), radix: 16).dropFirst())".utf8
            }
        }
        return Array("\(message.count) ".utf8) + message
    }

    private func word(_ text: String, _ bytesMax: Int) -> String {
        let bytes = text.utf8.filter { (0x21..<0x7F).contains($0) }.prefix(bytesMax)
        return bytes.isEmpty ? "-" : String(decoding: bytes, as: UTF8.self)
    }
}
