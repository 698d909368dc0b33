import Configuration
import Credentials
package import HTTPService
import Homeserver
package import MatrixModel
import Platform
package import Primitives

/// The principals of the limits that all logins from one network share.
extension Gateway {
    /// Returns a suffix for the principal if another website made a browser send the request.
    ///
    /// Any web page can send logins from its visitors' networks. Separate limits keep such a page
    /// from blocking the login page, native apps, the web client and the websites in
    /// `login.allowed_redirects`. All other websites share one suffix, because a client can invent
    /// any number of origins.
    package func originSuffix(of request: HTTPRequest) -> String {
        isFromAnotherWebsite(request) ? " cross-origin" : ""
    }

    private func isFromAnotherWebsite(_ request: HTTPRequest) -> Bool {
        if let origin = request.header("origin") {
            return origin != settings.oauth?.origin && !settings.webClient.owns(uri: origin)
                && !settings.login.allowedRedirects.contains(origin)
        }
        // A request for an image or a frame has no origin. The navigation of a whole window is
        // exempt, because every login arrives that way from a client or an OIDC provider.
        let site = request.header("sec-fetch-site")
        return (site == "cross-site" || site == "same-site")
            && request.header("sec-fetch-dest") != "document"
    }

    /// Returns the principal of a request that has no credential.
    package func anonymousPrincipal(of request: HTTPRequest) -> ByteString {
        ByteString(request.remoteAddress.network.description + originSuffix(of: request))
    }

    /// Charges a login with a valid credential to its user, and refunds `loginPerAddress`. The
    /// address keeps paying for a user who logs in more often than `loginPerAccount` allows.
    package func chargeLogin(_ request: HTTPRequest, to user: UserID) {
        addresses.record(user, at: request.remoteAddress, now: .now)
        let principal: ByteString = "logins of \(user)"
        guard limiter.take(.loginPerAccount, principal, now: .now) == nil else { return }
        limiter.refund(.loginPerAddress, anonymousPrincipal(of: request))
    }

    /// Returns the additional cost of a password guess. It is empty unless a detection throttles the
    /// request's network.
    package func throttleCosts(ofGuess request: HTTPRequest) -> [Cost] {
        let network = request.remoteAddress.site
        guard
            activity.isThrottled(.init(.passwordGuessing, network: network))
                || activity.isThrottled(.init(.passwordSpraying, network: network))
        else { return [] }
        return [Cost(.throttledGuess, ByteString(network.description + originSuffix(of: request)))]
    }
}
