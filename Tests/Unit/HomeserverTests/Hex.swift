import Primitives

/// Decodes a hexadecimal literal that must be valid.
func bytes(_ hex: String) -> [UInt8] { hexadecimalBytes(hex)! }
