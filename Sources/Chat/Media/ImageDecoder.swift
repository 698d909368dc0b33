import Blobs

/// The bytes of an image, in a file or in memory.
protocol ImageSource {
    var size: Int { get }
    func read(_ range: Range<Int>) throws -> [UInt8]
}

extension BlobReader: ImageSource {}

private struct ImageInMemory: ImageSource {
    let bytes: [UInt8]
    var size: Int { bytes.count }
    func read(_ range: Range<Int>) -> [UInt8] { Array(bytes[range]) }
}

/// A thumbnail in memory, with its format and its size in pixels.
package struct ScaledImage: Sendable {
    package let bytes: [UInt8]
    package let kind: ImageKind
    package let width: Int
    package let height: Int
}

/// The libvips command-line tools, run in a `Sandbox`. The server never decodes an image itself.
package struct ImageDecoder: Sendable {
    /// The maximum number of pixels that are decoded, summed over the frames of an animation. A
    /// photo of 64 megapixels fits.
    static let pixelLimit = 64 << 20
    /// The limit for the scaled frames of a cropped animation, which must fit in `outputByteLimit`.
    private static let croppedPixelLimit = 4_000_000

    private static let timeoutMilliseconds: UInt64 = 15_000
    private static let outputByteLimit = 16 << 20
    private static let headerByteLimit = 1 << 20
    private static let chunkBytes = 256 << 10
    private static let environment = [
        "VIPS_BLOCK_UNTRUSTED=1", "VIPS_CONCURRENCY=1",
        // The sandbox permits no temporary files, which the disk cache and the JIT compiler need.
        "VIPS_DISC_THRESHOLD=2g", "VIPS_NOVECTOR=1",
    ]

    private let headerProgram: String
    private let thumbnailProgram: String
    private let operationProgram: String
    private let sandbox: Sandbox

    /// Returns nil if the tools are not installed.
    ///
    /// - Parameter secrets: Files and directories that the tools must not be able to read.
    /// - Throws: If the sandbox cannot be set up.
    package init?(protecting secrets: [String]) throws {
        guard let header = ChildProcess.find("vipsheader"),
            let thumbnail = ChildProcess.find("vipsthumbnail"),
            let operation = ChildProcess.find("vips")
        else { return nil }
        headerProgram = header
        thumbnailProgram = thumbnail
        operationProgram = operation
        sandbox = try Sandbox(programs: [header, thumbnail, operation], protecting: secrets)
    }

    /// Returns a still thumbnail of an image in memory. This function blocks.
    package func scale(_ image: [UInt8], to size: ThumbnailSize) throws -> ScaledImage {
        guard let original = ImageKind(image) else { throw Thumbnailer.Failure.invalidImage }
        let bytes = try thumbnail(of: ImageInMemory(bytes: image), original, size, animated: false)
        guard let kind = ImageKind(bytes) else { throw Thumbnailer.Failure.invalidImage }
        let header = try readHeader(of: ImageInMemory(bytes: bytes), as: "stdin")
        return ScaledImage(bytes: bytes, kind: kind, width: header.width, height: header.height)
    }

    /// Returns a thumbnail without metadata: WebP if it is animated, otherwise JPEG or PNG.
    ///
    /// An animation with too many pixels in total yields a still image of its first frame.
    ///
    /// - Throws: `Thumbnailer.Failure.tooLarge` if the image header declares more than `pixelLimit`
    ///   pixels. No pixel has been decoded at that point.
    func thumbnail(
        of file: some ImageSource,
        _ kind: ImageKind,
        _ size: ThumbnailSize,
        animated wantsAnimation: Bool
    ) throws -> [UInt8] {
        let (allFrames, firstFrame) = ("stdin[n=-1]", "stdin")
        var header = try readHeader(of: file, as: wantsAnimation ? allFrames : firstFrame)
        let animated = wantsAnimation && header.isWithinPixelLimit
        if wantsAnimation, !animated {
            header = try readHeader(of: file, as: firstFrame)
        }
        guard header.isWithinPixelLimit else { throw Thumbnailer.Failure.tooLarge }
        let limited = size.limited(toWidth: header.width, height: header.frameHeight)
        if animated, limited.isCropped {
            return try cropFrames(of: file, header, to: limited)
                ?? thumbnail(of: file, kind, size, animated: false)
        }
        let format = animated ? ".webp[strip]" : kind == .jpeg ? ".jpg[strip,Q=85]" : ".png[strip]"
        // The suffix ">" prevents upscaling.
        var options = [
            animated ? allFrames : firstFrame, "-o", format, "-s",
            "\(limited.width)x\(limited.height)>",
        ]
        if limited.isCropped { options += ["-m", "centre"] }
        return try resize(file, header, options)
    }

    /// Crops the centre of each frame. Returns nil for one frame, or if the frames are too large.
    ///
    /// libvips holds the frames in one column, and would crop that column as a whole. The frames
    /// therefore lie in a row while their height is cropped.
    private func cropFrames(
        of file: some ImageSource,
        _ header: Header,
        to size: ThumbnailSize
    ) throws -> [UInt8]? {
        let frames = header.height / header.frameHeight
        let width = max(size.width, size.height * header.width / header.frameHeight)
        let height = max(size.height, size.width * header.frameHeight / header.width)
        // libpng limits each side to a million pixels.
        guard frames > 1, width * height * frames <= Self.croppedPixelLimit,
            max(width, height) * frames <= 1_000_000
        else { return nil }
        let png = ".png[strip,compression=1]"
        var image = try resize(
            file,
            header,
            ["stdin[n=-1]", "-o", png, "-s", "\(width)x\(height)!"]
        )
        func apply(
            _ operation: String,
            _ arguments: [any CustomStringConvertible],
            as format: String
        ) throws {
            let command =
                [operationProgram, operation, "stdin", format] + arguments.map(\.description)
            image = try run(command, on: ImageInMemory(bytes: image))
        }
        // Each pass crops the height and then swaps the axes, which turns the row into a column.
        let webP = ".webp[strip,page_height=\(size.height)]"
        for (side, kept, other, format) in [
            (height, size.height, width, png), (width, size.width, size.height, webP),
        ] {
            try apply("grid", [side, frames, 1], as: png)
            try apply("crop", [0, (side - kept) / 2, other * frames, kept], as: png)
            try apply(
                "affine",
                ["0 1 1 0", "--interpolate=nearest", "--premultiplied"],
                as: format
            )
        }
        header.timing.apply(to: &image)
        return image
    }

    private func resize(
        _ file: some ImageSource,
        _ header: Header,
        _ options: [String]
    ) throws -> [UInt8] {
        let arguments = [thumbnailProgram] + options
        guard header.hasColourProfile else { return try run(arguments, on: file) }
        do {
            // The thumbnail has no profile, so clients interpret its colours as sRGB.
            return try run(arguments + ["-e", "srgb"], on: file)
        } catch let failure as ChildProcess.Failure where failure.cause == .errorStatus {
            // Image viewers ignore an invalid profile too.
            return try run(arguments, on: file)
        }
    }

    /// The properties of an image as it is displayed, that is, after its EXIF rotation.
    private struct Header {
        let width: Int
        /// The height of all selected frames together.
        let height: Int
        let frameHeight: Int
        let timing: AnimationTiming
        let hasColourProfile: Bool

        var isWithinPixelLimit: Bool { width * height <= ImageDecoder.pixelLimit }
    }

    /// Reads the header with the decoder's own parser, so that the two cannot disagree.
    private func readHeader(of file: some ImageSource, as source: String) throws -> Header {
        // The output begins with "WIDTHxHEIGHT ", and continues with one line for each field.
        let output = try run([headerProgram, "-a", source], on: file)
        let sides = output.prefix(32)
            .prefix { $0 != UInt8(ascii: " ") }.split(separator: UInt8(ascii: "x"))
            .compactMap { Int32(String(decoding: $0, as: UTF8.self)) }.filter { $0 > 0 }
        guard sides.count == 2 else { throw Thumbnailer.Failure.invalidImage }
        let lines = output.prefix(Self.headerByteLimit).split(separator: UInt8(ascii: "\n"))
        func has(_ start: String) -> Bool { lines.contains { $0.starts(with: start.utf8) } }
        let isRotated = (5...8).contains { has("orientation: \($0)") }
        func numbers(_ start: String) -> [Int] {
            let line = lines.first { $0.starts(with: start.utf8) } ?? []
            return line.split(separator: UInt8(ascii: " ")).compactMap {
                UInt32(String(decoding: $0, as: UTF8.self))
            }.map { Int($0) }
        }
        let height = Int(sides[isRotated ? 0 : 1])
        // A comment in the image can imitate a field.
        let frameHeight = numbers("page-height: ").first { !isRotated && height.isMultiple(of: $0) }
        return Header(
            width: Int(sides[isRotated ? 1 : 0]),
            height: height,
            frameHeight: source == "stdin" ? height : frameHeight ?? height,
            timing: AnimationTiming(
                delays: numbers("delay: "),
                loops: numbers("loop: ").first ?? 0
            ),
            hasColourProfile: has("icc-profile-data: ")
        )
    }

    private func run(_ arguments: [String], on file: some ImageSource) throws -> [UInt8] {
        var offset = 0
        return try ChildProcess.run(
            arguments,
            in: sandbox,
            environment: Self.environment,
            milliseconds: Self.timeoutMilliseconds,
            bytesMax: Self.outputByteLimit
        ) {
            let end = min(offset + Self.chunkBytes, file.size)
            defer { offset = end }
            return try file.read(offset..<end)
        }
    }
}
