import CRocksDB
import KeyValue

/// Converts the results of the RocksDB C API to `StoreError`.
extension StoreError.Code {
    /// Converts a status code of the C API. An unknown code becomes an I/O error.
    init(status: Int32) {
        switch Int(status) {
        case WDB_CORRUPTION: self = .corruption
        case WDB_NO_SPACE: self = .noSpace
        case WDB_WRONG_KEY: self = .wrongKey
        case WDB_UNKNOWN_EPOCH: self = .unknownEpoch
        case WDB_PLAINTEXT: self = .plaintext
        case WDB_BUSY: self = .busy
        case WDB_INVALID: self = .invalid
        case WDB_CLOSED: self = .closed
        case WDB_NOT_FOUND: self = .notFound
        default: self = .ioError
        }
    }
}

/// Throws the error in a result of the C API, if there is one.
@inline(__always)
func check(_ result: wdb_result) throws(StoreError) {
    if result.code != WDB_OK { throw failure(result) }
}

@inline(never)
private func failure(_ result: wdb_result) -> StoreError {
    let message = result.message.map { String(cString: $0) } ?? ""
    wdb_free(result.message)
    return StoreError(.init(status: result.code), message)
}
