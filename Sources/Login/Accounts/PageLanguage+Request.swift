package import GatewayCore
package import HTTPService
package import Localization

extension PageLanguage {
    /// Selects the language that the client requested, or otherwise one from the browser's
    /// `Accept-Language` header.
    package init(_ request: HTTPRequest, requested: String? = nil) {
        self.init(requested: requested, accepted: request.header("accept-language"))
    }

    package init(_ call: Call, requested: String? = nil) {
        self.init(call.request, requested: requested)
    }

    package init(_ call: AccountCall, requested: String? = nil) {
        self.init(call.base, requested: requested)
    }
}
