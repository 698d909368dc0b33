/// What a type of rclone remote needs so that a deleted object is really gone.
struct RemoteType {
    /// Settings that replace the user's own. They also apply to existing targets of a refused type.
    var forced: RemoteSettings.Remote = [:]
    /// The reason why a new backup target or media store cannot have this type.
    var refusal: String?

    private static let renewsToken =
        "signs in with a token that rclone renews, so the copies in the cluster and in the "
        + "recovery file would become invalid"
    private static let keepsDeleted =
        "keeps deleted or replaced files, so erased data would remain readable"
    private static let hardDelete = ["hard_delete": "true"]

    /// The types by rclone's names for them. The source is the documentation of each backend.
    private static let table: [(names: [String], type: RemoteType)] = [
        (
            [
                "s3", "azureblob", "azurefiles", "googlecloudstorage", "gcs", "oracleobjectstorage",
                "oos", "qingstor", "storj", "swift", "sftp", "ftp", "smb", "webdav", "hdfs",
                "local",
            ], RemoteType()
        ),
        // The remotes below a layer are checked too.
        (["alias", "chunker", "combine", "compress", "crypt", "hasher", "union"], RemoteType()),
        (["b2"], RemoteType(forced: hardDelete)),
        (["drive", "pikpak"], RemoteType(forced: ["use_trash": "false"], refusal: keepsDeleted)),
        (["cache", "dropbox", "pcloud", "seafile"], RemoteType(refusal: keepsDeleted)),
        (
            ["jottacloud", "onedrive", "yandex"],
            RemoteType(forced: hardDelete, refusal: renewsToken)
        ),
        (["box", "hidrive", "sharefile", "zoho"], RemoteType(refusal: renewsToken)),
        (["drime", "mega", "quatrix", "sugarsync"], RemoteType(forced: hardDelete)),
        (["archive", "doi", "http"], RemoteType(refusal: "is read-only")),
        (["memory"], RemoteType(refusal: "loses its files when rclone exits")),
    ]

    /// Returns the type of a remote in the form that rclone compares.
    static func name(of remote: RemoteSettings.Remote) -> String {
        (remote["type"] ?? "").filter { $0 != " " }
    }

    init(forced: RemoteSettings.Remote = [:], refusal: String? = nil) {
        (self.forced, self.refusal) = (forced, refusal)
    }

    init(of remote: RemoteSettings.Remote) {
        let name = Self.name(of: remote)
        self =
            Self.table.first { $0.names.contains(name) }?.type
            ?? RemoteType(refusal: "is not known to delete files permanently")
        let vendorsWithTrash = ["nextcloud", "owncloud", "infinitescale", "sharepoint"]
        if remote["token"] != nil {
            refusal = refusal ?? Self.renewsToken
        } else if name == "webdav", let vendor = remote["vendor"],
            vendorsWithTrash.contains(where: { vendor.hasPrefix($0) })
        {
            refusal =
                Self.keepsDeleted + " (if the server's trash and versions are turned off, set "
                + "`vendor` to other)"
        }
    }
}

extension RemoteSettings {
    /// Throws unless every remote can hold a new backup target or media store. An existing target
    /// must not be checked, because it has to keep running and restoring.
    package func checkSuitsNewTarget() throws {
        for remote in remotes {
            if let refusal = RemoteType(of: remote).refusal {
                throw StorageError(
                    message: "the rclone remote of the type `\(remote["type"] ?? "")` \(refusal); "
                        + "choose other storage, such as S3 or SFTP"
                )
            }
            // A type or an option within a location would bypass the table.
            _ = try Self.mapLocations(of: remote) { location in
                let name = location.prefix { $0 != ":" }
                guard name.isEmpty || name.contains(",") else { return location }
                throw Self.invalid("has a connection string where it needs the name of a remote")
            }
        }
    }
}
