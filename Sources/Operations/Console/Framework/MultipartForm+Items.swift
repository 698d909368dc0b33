import Platform
import HTTPService
import Primitives

extension MultipartForm {
    /// The fields of the form. The value of a file is its decoded text, or Base64 for the field
    /// `image`.
    var items: [(name: String, value: String)] {
        let items = parts.map { name, content in
            (
                name,
                name == "image"
                    ? Base64.padded(content) : String(guessingEncodingOf: Array(content))
            )
        }
        return items.contains { CombiningMarks.exceedLimit(in: Array($0.1.utf8)[...]) } ? [] : items
    }
}
