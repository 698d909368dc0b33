import ArgumentParser
import Configuration
import Primitives

/// The options of `warbler setup` that select the Matrix client for browsers.
struct WebClientOptions: ParsableArguments {
    @Option(
        name: .customLong("web-client"),
        help: ArgumentHelp(
            "Serve or update Element Web from this directory or tar archive. Specify `none` to "
                + "remove the client.",
            valueName: "path"
        )
    )
    var path: String?

    @Option(
        name: .customLong("web-client-url"),
        help: ArgumentHelp(
            "The URL of the web client, which may be hosted elsewhere. With --web-client, the "
                + "default is the public URL with `app.` before its host name.",
            valueName: "url"
        )
    )
    var url: String?

    var release: WebClientRelease? {
        path.flatMap { $0 == "none" ? nil : WebClientRelease(path: fullPath($0)) }
    }

    /// Returns the default URL of a served client. An IP address other than loopback has none.
    static func defaultURL(for publicURL: String?) -> String? {
        guard var url = NetworkURL(base: publicURL) else { return nil }
        if IPAddress.isLoopback(host: url.domain) { url.host = "localhost" }
        guard IPAddress(url.host) == nil else { return nil }
        url.host = "app." + url.domain
        return url.origin
    }

    /// Returns the settings that the options change. A default URL follows the public URL.
    func settings(
        changing current: Configuration?,
        publicURL: String?,
        in installation: Installation
    ) -> Settings {
        if path == "none" {
            return ["web_client.directory": "null", "web_client.url": url ?? "null"]
        }
        let usesDefault =
            current?.webClient.directory == nil
            ? path != nil
            : current?.webClient.url == Self.defaultURL(for: current?.server.publicBaseURL)
        var settings: Settings = [:]
        settings["web_client.directory"] = release?.directory(in: installation)
        settings["web_client.url"] = url ?? (usesDefault ? Self.defaultURL(for: publicURL) : nil)
        return settings
    }
}
