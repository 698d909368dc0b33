import MatrixModel
import Testing

/// Helpers that return a test user's device ID and build dehydrated device uploads.
extension TestUser {
    package var device: String {
        get async throws {
            try #require(try await get("/account/whoami")["device_id"]?.string)
        }
    }

    /// Returns a request body that uploads a dehydrated device.
    package func dehydrated(_ device: String) -> String {
        let keys = #""algorithms":[],"dehydrated":true,"keys":{},"signatures":{}"#
        return
            #"{"device_id":"\#(device)","device_data":{"algorithm":"a"},"#
            + #""device_keys":{"user_id":"\#(id)","device_id":"\#(device)",\#(keys)},"#
            + #""one_time_keys":{"signed_curve25519:1":{"key":"1"}},"#
            + #""fallback_keys":{"signed_curve25519:F":{"key":"f"}}}"#
    }
}
