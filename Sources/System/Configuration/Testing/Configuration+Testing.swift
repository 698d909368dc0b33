/// The protection against test-only settings on a production server.
extension Configuration {
    /// A warning for the operator if a test-only setting differs from its default.
    package var testingWarning: String? {
        guard testing != Testing() else { return nil }
        return
            "The `testing` section shortens internal intervals. Remove it on a production server."
    }

    /// Throws an error for each test-only setting that differs from its default, unless the
    /// environment contains `WARBLER_ALLOW_TESTING_SETTINGS=1`.
    func rejectTestingSettings(environment: [String: String]) throws(ConfigurationErrors) {
        guard environment["WARBLER_ALLOW_TESTING_SETTINGS"] != "1" else { return }
        let defaults = Configuration()
        let errors = ConfigurationSchema.testing.settings
            .filter { $0.show(self) != $0.show(defaults) }
            .map {
                ConfigurationError(
                    location: $0.path,
                    message: "this setting is for automated tests and can delete data early. "
                        + "Remove it, or start a test server with `warblerd --allow-testing-settings`."
                )
            }
        guard errors.isEmpty else { throw ConfigurationErrors(errors: errors) }
    }
}
