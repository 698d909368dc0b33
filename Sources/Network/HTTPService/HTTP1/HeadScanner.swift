import Configuration

/// An incremental scanner that finds the end of an HTTP/1 request head.
///
/// It rejects a head that exceeds the limits without waiting for the rest, and scans each byte only
/// once.
package struct HeadScanner {
    /// The result of a scan.
    package enum Outcome: Equatable {
        case incomplete
        /// The head is complete. `count` includes its final empty line.
        case complete(count: Int)
        case failed(HTTPFault)
    }

    private var scanned = 0
    private var lineStart = 0
    private var lines = 0
    private var headersStart = 0

    package init() {}

    /// Whether no byte of the head has been scanned yet.
    var isFresh: Bool { scanned == 0 }

    /// Scans the bytes that have arrived since the previous call.
    ///
    /// - Parameter bytes: All input from the first byte of the head.
    package mutating func scan(
        _ bytes: UnsafeBufferPointer<UInt8>,
        _ settings: HTTPSettings
    ) -> Outcome {
        while scanned < bytes.count {
            guard bytes[scanned] == 0x0a else {
                scanned += 1
                continue
            }
            // Parsers disagree about a bare line feed, which would allow request smuggling.
            guard scanned > lineStart, bytes[scanned - 1] == 0x0d else {
                return .failed(.malformed("a line does not end with CRLF"))
            }
            let lineBytes = scanned - 1 - lineStart
            scanned += 1
            if lines > 0, lineBytes == 0 { return .complete(count: scanned) }
            if let fault = endLine(lineBytes, settings) { return .failed(fault) }
        }
        return unfinishedFault(bytes.count, settings).map { .failed($0) } ?? .incomplete
    }

    private mutating func endLine(_ lineBytes: Int, _ settings: HTTPSettings) -> HTTPFault? {
        lineStart = scanned
        lines += 1
        if lines == 1 {
            headersStart = scanned
            return lineBytes > settings.limits.requestLineBytes ? .requestLineTooLong : nil
        }
        let isTooLarge =
            lines - 1 > settings.limits.headerCount
            || scanned - headersStart > settings.limits.headerBytes
        return isTooLarge ? .headersTooLarge : nil
    }

    /// Checks an incomplete head against the limits, allowing for a partly received line ending.
    private func unfinishedFault(_ count: Int, _ settings: HTTPSettings) -> HTTPFault? {
        if lines == 0 {
            return count - lineStart > settings.limits.requestLineBytes + 1
                ? .requestLineTooLong : nil
        }
        return count - headersStart > settings.limits.headerBytes + 2 ? .headersTooLarge : nil
    }
}
