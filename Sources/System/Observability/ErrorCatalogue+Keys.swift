import Primitives

/// The catalogue entries for encryption at rest.
extension ErrorCatalogue {
    /// Errors about the root key, the key rings and file encryption.
    static let keys: [Entry] = [
        Entry(
            .keyUnreadable,
            "The root key cannot be read",
            exit: 78,
            """
            The file or environment variable that should contain the root key is missing or \
            unreadable, or the key provider returned something that is not a 32-byte key. The \
            node cannot decrypt its data without the root key. No data was changed.
            """,
            """
            Run `warbler config show` and check `keys.provider` together with `keys.path`, \
            `keys.command` or `keys.variable`. Correct the setting, or restore the root key from \
            your copy, and start the node. Generate a new key (`openssl rand -hex 32`) only for a \
            new, empty data directory, because a new key cannot decrypt existing data. If the key \
            is lost, replace the node (`warbler guide Nodes#replace-a-failed-node`) or restore a \
            backup (`warbler guide Restore`).
            """
        ),
        Entry(
            .keyPermissions,
            "The root key file has unsafe permissions",
            exit: 78,
            """
            The root key file is accessible to other users, or its owner is neither root nor the \
            user that runs the server. The node does not start with such a file. A file that root \
            owns may be readable by a group of the server's process, as a Kubernetes Secret is, \
            or through an access control list that names the server's user, as a systemd \
            credential is.
            """,
            """
            Run `chmod 600 FILE` and `chown USER FILE`, where FILE is the value of `keys.path` and \
            USER runs the server. For a Kubernetes Secret, set `defaultMode: 0440` on the volume \
            and `fsGroup` on the pod. Then start the node. If another user may have read the key, \
            replace it with `warbler keys rotate --root`. Do not overwrite the key file, because a \
            new key cannot decrypt the existing data. See \
            `warbler guide Incidents#replace-a-root-key`.
            """
        ),
        Entry(
            .keySameFilesystem,
            "The root key is on the same file system as the data",
            exit: 78,
            """
            An attacker who obtains the disk has both the encrypted data and the key that \
            decrypts it. By default this is only a warning. The node refuses to start only if \
            `keys.require_separate_root_key` is true.
            """,
            """
            Move the key file to another file system and update `keys.path`. Alternatively, set \
            `keys.provider` to `exec` and set `keys.command` to a command that fetches the key \
            from a secret manager. Then restart the node. See \
            `warbler guide Security#move-the-root-key`.
            """
        ),
        Entry(
            .keyMismatch,
            "The root key does not match the data directory",
            exit: 78,
            """
            The configured root key cannot decrypt the key ring. The message shows the \
            fingerprint of the configured key and the fingerprints that the key ring accepts. If \
            the message names a database file instead, that file was modified or was encrypted \
            with another key. No data was changed.
            """,
            """
            Configure the root key with which this data directory was created (`keys.path`, \
            `keys.command` or `keys.variable`), and start the node. If the message names a file in \
            the `state` directory, move that directory out of the data directory and start the \
            node, which rebuilds the state store from the log. If the root key is lost, or the \
            message names a file in the `log` directory, replace the node \
            (`warbler guide Nodes#replace-a-failed-node`) or restore a backup \
            (`warbler guide Restore`).
            """
        ),
        Entry(
            .keyProvider,
            "The command that provides the root key failed",
            exit: 75,
            """
            The command in `keys.command` failed or timed out, and the retries failed too. The \
            node cannot start without the root key. No data was changed.
            """,
            """
            Run the command manually as the user that runs the server, and correct the error that \
            it reports. The server passes no environment variables except a standard PATH and \
            waits only 10 seconds, so test the command with `env -i`. The command prints the root \
            key, so redirect its output to /dev/null. Then start the node with `warbler setup`.
            """
        ),
        Entry(
            .keyUnknownEpoch,
            "The key ring lacks a key that the data requires",
            exit: 78,
            """
            Each key in a key ring has a version number, which is called its epoch. A file or a \
            stored key was encrypted with an epoch that the key ring does not contain. Usually \
            the key ring was restored from an older copy than the rest of the data directory.
            """,
            """
            Restore the newest copies of `keys/KEYRING` and `keys/CLUSTER-KEYRING` in the data \
            directory, and start the node. If you have no newer copies, replace the node \
            (`warbler guide Nodes#replace-a-failed-node`) or restore a backup \
            (`warbler guide Restore`).
            """
        ),
        Entry(
            .keyPlaintextFile,
            "An encrypted database contains an unencrypted file",
            exit: 78,
            """
            The node encrypts every database file that it writes, so another program or a user \
            created the file that the message names. The node does not read unencrypted database \
            files.
            """,
            """
            Find out where the file came from. Move it out of the data directory, and start the \
            node with `warbler setup`.
            """
        ),
        Entry(
            .keyErasurePending,
            "Key erasure is not complete",
            """
            The key of a room or user was destroyed, and the server no longer returns the content \
            that this key encrypted. However, the step that makes old copies of the key on disk \
            unrecoverable has failed. The node retries that step automatically.
            """,
            """
            Correct the error in the `reason` field of the log message. Usually the disk is full, \
            or the `keys` directory in the data directory is not writable. Run \
            `warbler keys status` to see when the erasure is complete. See \
            `warbler guide Retention#erase-user-data`.
            """
        ),
        Entry(
            .keyringCorrupt,
            "A key ring is corrupt",
            exit: 78,
            """
            A key ring is a file that holds encryption keys. The key ring that the message names \
            is corrupt, and its previous version (the file ending in .prev) cannot be used \
            either. The node cannot decrypt its data.
            """,
            """
            Check the disk with `dmesg` and `smartctl`. Restore the file from a recent copy of \
            the `keys` directory in this node's data directory. If you have no copy, replace the \
            node (`warbler guide Nodes#replace-a-failed-node`) or restore a backup \
            (`warbler guide Restore`).
            """
        ),
        Entry(
            .keyringRollback,
            "A key ring was replaced by an older version",
            exit: 78,
            """
            The key ring on disk is older than the version that the node has already used. It may \
            lack the keys of recently written files, so the node does not use it.
            """,
            """
            Restore the newest copy of the key ring that the message names. Key rings are in the \
            `keys` directory in the data directory. If you have no newer copy, replace the node \
            (`warbler guide Nodes#replace-a-failed-node`) or restore a backup \
            (`warbler guide Restore`).
            """
        ),
        Entry(
            .keyringMissing,
            "A key ring is missing, or exists where none is expected",
            exit: 78,
            """
            The data directory contains data but lacks a key ring, so the data cannot be \
            decrypted. The node also reports this code if it must create a key ring and finds \
            that one already exists. In both cases, files were probably moved or only partly \
            copied.
            """,
            """
            If the message reports that a key ring already exists, do not delete it. Start the \
            node with that key ring, or use an empty data directory. If a key ring is missing, \
            restore `keys/KEYRING` and `keys/CLUSTER-KEYRING` from a copy of this node's data \
            directory. A new key ring cannot decrypt existing data. If you have no copy, replace \
            the node (`warbler guide Nodes#replace-a-failed-node`) or restore a backup \
            (`warbler guide Restore`).
            """
        ),
        Entry(
            .keyringState,
            "The key ring cannot be changed in its current state",
            exit: 78,
            """
            A change to a key ring was rejected, and the message gives the reason. For example, a \
            key rotation fails if the key ring is full and every key in it still encrypts some \
            file.
            """,
            """
            Run `warbler keys status` to see which keys are in use. If the key ring is full, look \
            in the data directory for `*-damaged*` and `*-before-loss-*`, which are copies that \
            repairs left behind. Delete them when you no longer need them, and run `warbler keys \
            rotate`. If there are no such copies, the node keeps using its current key, and a \
            rotation succeeds after the database has rewritten all files of an old key. For any \
            other reason, follow the instruction at the end of the message. See \
            `warbler guide Incidents#rotate-keys`.
            """
        ),
        Entry(
            .keyringIO,
            "A key ring cannot be read, written or locked",
            exit: 78,
            """
            The operating system returned an error for a file in the `keys` directory in the data \
            directory. The message contains the error.
            """,
            """
            Check with `ls -la` that the directory and its files belong to the user that runs the \
            server. Check with `df -h` that the file system has free space. Make sure that no \
            second `warblerd` uses the data directory, and start the node.
            """
        ),
        Entry(
            .keyringWrongCluster,
            "The cluster key ring belongs to another cluster",
            exit: 78,
            """
            The cluster ID in `keys/CLUSTER-KEYRING` differs from the cluster ID in the Raft log. \
            One of the two was copied from another installation. No data was changed.
            """,
            """
            Restore `keys/CLUSTER-KEYRING` from a copy of this node's data directory. If you have \
            no copy, replace the node (`warbler guide Nodes#replace-a-failed-node`) or restore a \
            backup (`warbler guide Restore`).
            """
        ),
    ]
}
