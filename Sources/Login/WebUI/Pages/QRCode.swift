import CQRCode

extension HTML {
    /// Returns a QR code of `text` as an inline SVG image, or nothing if the text is too long.
    ///
    /// - Parameter description: The text alternative for screen readers.
    static func qrCode(of text: String, described description: String) -> HTML {
        // The largest QR code has 177 modules on each side.
        var modules = [UInt8](repeating: 0, count: 177 * 177)
        let side = Int(WQR_draw(text, &modules, modules.count))
        guard side > 0 else { return "" }
        var path = ""
        for row in 0..<side {
            let line = modules[row * side..<(row + 1) * side]
            var rest = line[...]
            while let start = rest.firstIndex(of: 1) {
                let end = rest[start...].firstIndex(of: 0) ?? rest.endIndex
                let (x, width) = (start - line.startIndex + 4, end - start)
                path += "M\(x) \(row + 4)h\(width)v1h-\(width)z"
                rest = rest[end...]
            }
        }
        // Scanners need a quiet zone of four modules around the code.
        let whole = side + 8
        return """
            <svg role="img" aria-label="\(description)" viewBox="0 0 \(String(whole)) \(String(whole))" \
            shape-rendering="crispEdges"><path fill="#fff" d="M0 0h\(String(whole))v\(String(whole))H0z"/>\
            <path fill="#000" d="\(path)"/></svg>
            """
    }
}
