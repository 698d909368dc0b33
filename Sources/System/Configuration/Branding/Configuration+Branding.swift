import Primitives

extension Configuration {
    /// An image in one of the formats that are allowed for a logo.
    package struct Logo: Sendable, Equatable {
        /// The maximum size of the image.
        package static let bytesMax = 256 << 10

        package let bytes: [UInt8]
        package let mediaType: String

        /// Recognises the format by the content. Returns nil unless it is PNG, JPEG or SVG.
        init?(_ bytes: [UInt8]) {
            self.bytes = bytes
            if bytes.starts(with: [0x89, 0x50, 0x4E, 0x47, 0x0D, 0x0A, 0x1A, 0x0A]) {
                mediaType = "image/png"
            } else if bytes.starts(with: [0xFF, 0xD8, 0xFF]) {
                mediaType = "image/jpeg"
            } else if bytes.contains("<svg".utf8), bytes.contains("http://www.w3.org/2000/svg".utf8)
            {
                // Browsers do not display an SVG file that lacks the namespace.
                mediaType = "image/svg+xml"
            } else {
                return nil
            }
        }
    }
}

func checkOrganisationName(_ text: String) throws(SettingProblem) {
    guard (1...64).contains(text.unicodeScalars.count), !text.contains(where: \.isNewline) else {
        throw SettingProblem(message: "must be one line of 1 to 64 characters")
    }
}

func checkSupportContact(_ text: String) throws(SettingProblem) {
    let isAddress = text.split(separator: "@").count == 2 && !text.contains { ":/?".contains($0) }
    guard text.utf8.count <= 255, text.utf8.allSatisfy({ (0x21...0x7E).contains($0) }),
        isAddress || NetworkURL(String(text.prefix { $0 != "#" }))?.isSecure == true
    else {
        throw SettingProblem(
            message: "must be an email address or an https:// URL of at most 255 ASCII characters"
        )
    }
}

extension ConfigurationLoader {
    /// Reads and validates the file that `branding.logo_file` names.
    mutating func loadLogo() {
        guard let file = configuration.branding.logoFile else { return }
        let location = whereSet("branding.logo_file")
        switch readBytes(file) {
        case .failure(let problem): addError(location, problem.message)
        case .success(let bytes) where bytes.count > Configuration.Logo.bytesMax:
            addError(location, "the logo \(file) is larger than 256 KiB. Use a smaller image.")
        case .success(let bytes):
            configuration.branding.logo = Configuration.Logo(bytes)
            if configuration.branding.logo == nil {
                addError(
                    location,
                    "the logo \(file) is not a PNG, JPEG or SVG image. Convert it to one of these formats."
                )
            }
        }
    }
}
