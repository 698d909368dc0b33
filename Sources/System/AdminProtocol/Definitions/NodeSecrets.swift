/// The arguments of `keys.rotate-root`: the new root key in hexadecimal or Base64 form.
package struct RootKeyRotationRequest: Codable, Sendable {
    package let key: String
    package init(key: String) { self.key = key }
}

/// The result of `keys.rotate-root`. `rotation` is `pending` while the node accepts both root keys,
/// and then `complete` or `cancelled`. `fingerprint` identifies the key in the request.
package struct RootKeyRotationResponse: Codable, Sendable {
    package let rotation, fingerprint, nextStep: String
    package init(rotation: String, fingerprint: String, nextStep: String) {
        (self.rotation, self.fingerprint, self.nextStep) = (rotation, fingerprint, nextStep)
    }
}

/// The result of `keys.rotate-join-secret`.
package struct JoinSecretResponse: Codable, Sendable {
    package let joinSecret: String
    package init(joinSecret: String) { self.joinSecret = joinSecret }
}
