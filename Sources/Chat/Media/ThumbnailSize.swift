/// The size of a thumbnail. Neither method enlarges an image.
package struct ThumbnailSize: Hashable, Sendable {
    package let width: Int
    package let height: Int
    /// Whether the image is cropped to fill the size, instead of scaled to fit within it.
    package let isCropped: Bool

    /// The largest side that is passed to the decoder, which rejects much larger numbers.
    private static let sideMax = 1_000_000
    /// The standard sizes for scaling. There are few, so that similar requests share a thumbnail.
    private static let scaled = [(320, 240), (640, 480), (800, 600), (1_600, 1_200)].map {
        ThumbnailSize(width: $0, height: $1, isCropped: false)
    }

    /// Returns a size that is at least as large as the requested one. A cropped size is exact,
    /// because it must have the requested aspect ratio.
    package static func fitting(width: Int, height: Int, isCropped: Bool) -> ThumbnailSize {
        let exact = ThumbnailSize(
            width: min(width, sideMax),
            height: min(height, sideMax),
            isCropped: isCropped
        )
        return isCropped
            ? exact : scaled.first { $0.width >= width && $0.height >= height } ?? exact
    }

    /// Returns the size to produce from an image with the given dimensions.
    ///
    /// An image that fits into the size is kept whole. If only one of its sides is too short, the
    /// crop is the largest one that has the requested aspect ratio.
    package func limited(toWidth imageWidth: Int, height imageHeight: Int) -> ThumbnailSize {
        guard isCropped else { return self }
        guard imageWidth > width || imageHeight > height else {
            return ThumbnailSize(width: width, height: height, isCropped: false)
        }
        let scale = min(1, Double(imageWidth) / Double(width), Double(imageHeight) / Double(height))
        return ThumbnailSize(
            width: max(1, Int((Double(width) * scale).rounded())),
            height: max(1, Int((Double(height) * scale).rounded())),
            isCropped: true
        )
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
