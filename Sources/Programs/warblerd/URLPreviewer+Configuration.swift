import Configuration
import Egress
import Media
import NodeStorage
import Primitives

extension URLPreviewer {
    /// Starts the service, or returns nil if URL previews are disabled.
    ///
    /// - Throws: `StartFailure` if previews are enabled but pages cannot be parsed in the sandbox.
    static func start(
        _ configuration: Configuration,
        _ policy: EgressPolicy
    ) throws -> URLPreviewer? {
        guard configuration.media.hasURLPreviews else { return nil }
        do {
            return try URLPreviewer(
                policy,
                blocked: configuration.media.previewBlockedNetworks,
                languages: configuration.media.previewLanguages,
                protecting: configuration.secretPaths
            )
        } catch {
            throw StartFailure(
                .previewsUnavailable,
                "cannot enable `media.url_previews`: \(error)"
            )
        }
    }
}
