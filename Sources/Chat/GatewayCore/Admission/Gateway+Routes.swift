import Configuration
import HTTPService
import Homeserver

/// Registers endpoints. Every request to such a route passes admission.
extension Gateway {
    func add(
        _ endpoint: BoundEndpoint,
        at template: String,
        for action: AccessAction,
        to router: inout Router<HTTPRoute>
    ) {
        let bodyBytesMax =
            switch endpoint.descriptor.body {
            case .general: settings.limits.bodyBytes
            case .filter: settings.limits.filterBodyBytes
            case .accountData: settings.limits.accountDataBodyBytes
            case .toDevice: settings.limits.toDeviceBodyBytes
            case .upload: settings.media.uploadBytes
            case .bytes(let count), .afterAdmission(let count): count
            }
        let route = HTTPRoute(
            bodyBytesMax: bodyBytesMax,
            admit: { [self] request in
                // Reject a request without a token before reading its body, which may be large.
                guard !request.hasBearerToken, requiresToken(endpoint), token(of: request) == nil,
                    admits(request, to: endpoint)
                else { return nil }
                return response(to: missingToken(in: request, to: endpoint))
            },
            streamsBody: endpoint.descriptor.body.isStreamed,
            handle: { [self] request, responder in
                var call = Call(gateway: self, request: request, endpoint: endpoint)
                call.authenticateAndAdmit(responder)
            }
        )
        let asker: Access.AccessPrincipal = requiresToken(endpoint) ? .matrixSession : .anonymous
        router.add(endpoint.descriptor.method, template, for: action, by: asker, route)
    }

    func requiresToken(_ endpoint: BoundEndpoint) -> Bool {
        switch endpoint.descriptor.caller {
        case .anyone, .anyoneOrUser, .anyoneOrService: false
        case .userOrService, .userOrBridgedUser, .userOnly: true
        case .directoryReader: !settings.server.directoryWithoutLogin
        case .profileReader: !settings.server.publicProfiles
        }
    }
}
