import Homeserver
package import Media
package import Queries

extension MediaView {
    /// The value by which `MediaLibrary` finds the file.
    package var stored: StoredBlob {
        StoredBlob(media.blob, size: media.size, in: partition, at: media.index)
    }
}
