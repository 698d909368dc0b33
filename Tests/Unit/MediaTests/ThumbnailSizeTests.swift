import Media
import Testing

/// Tests the thumbnail sizes against the rules of the Matrix specification.
@Suite("Thumbnail sizes")
struct ThumbnailSizeTests {
    private static let sides = [1, 31, 96, 100, 300, 401, 1_601, 4_000]

    @Test("A size is never smaller than the request, and a crop has the requested aspect ratio")
    func covering() {
        for width in Self.sides {
            for height in Self.sides {
                let scaled = ThumbnailSize.fitting(width: width, height: height, isCropped: false)
                #expect(scaled.width >= width && scaled.height >= height)
                let cropped = ThumbnailSize.fitting(width: width, height: height, isCropped: true)
                #expect(cropped.width == width && cropped.height == height)
            }
        }
    }

    @Test("A crop of a narrow image keeps the aspect ratio, and a small image is kept whole")
    func smallImages() {
        let size = ThumbnailSize.fitting(width: 300, height: 100, isCropped: true)
        let narrow = size.limited(toWidth: 150, height: 900)
        #expect(narrow.width == 150 && narrow.height == 50 && narrow.isCropped)
        #expect(!size.limited(toWidth: 16, height: 16).isCropped)
        #expect(size.limited(toWidth: 1_000, height: 1_000) == size)
    }
}
