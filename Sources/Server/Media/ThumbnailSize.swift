/// One of the fixed thumbnail sizes. There are few, so that similar requests share a thumbnail.
package struct ThumbnailSize: Hashable, Sendable {
    package let width: Int
    package let height: Int
    /// Whether the image is cropped to fill the size, instead of scaled to fit within it.
    package let isCropped: Bool

    private static let cropped = [32, 96, 192, 400].map {
        ThumbnailSize(width: $0, height: $0, isCropped: true)
    }
    private static let scaled = [(320, 240), (640, 480), (800, 600), (1_600, 1_200)].map {
        ThumbnailSize(width: $0, height: $1, isCropped: false)
    }

    /// Returns the smallest size that covers the requested one, or else the largest size.
    package static func fitting(width: Int, height: Int, isCropped: Bool) -> ThumbnailSize {
        let all = isCropped ? cropped : scaled
        return all.first { $0.width >= width && $0.height >= height } ?? all[all.count - 1]
    }
}

/// An image format that supports thumbnails. It is detected from the file signature, not from the
/// declared content type.
package enum ImageKind: String, Sendable {
    case jpeg = "image/jpeg"
    case png = "image/png"
    case gif = "image/gif"
    case webp = "image/webp"

    package static let signatureLength = 12

    package init?(_ bytes: [UInt8]) {
        if bytes.starts(with: [0xff, 0xd8, 0xff]) {
            self = .jpeg
        } else if bytes.starts(with: [0x89, 0x50, 0x4e, 0x47, 0x0d, 0x0a, 0x1a, 0x0a]) {
            self = .png
        } else if bytes.starts(with: "GIF8".utf8) {
            self = .gif
        } else if bytes.starts(with: "RIFF".utf8), bytes.dropFirst(8).starts(with: "WEBP".utf8) {
            self = .webp
        } else {
            return nil
        }
    }

    var supportsAnimation: Bool { self == .gif || self == .webp }
}
