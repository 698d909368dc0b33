/// Every failure an operator can meet, by the code that logs, /readyz, the command line and exit
/// messages name. `warbler explain CODE` prints an entry; a test holds the codes in the sources
/// against this list.
package enum ErrorCatalogue {
    package struct Entry: Sendable, Equatable {
        package let code: String
        package let title: String
        /// What happened and what it does to the server.
        package let meaning: String
        /// What a person can do.
        package let remedy: String
        /// The status the daemon exits with (sysexits.h); nil when it goes on.
        package let exitStatus: Int32?

        init(
            _ code: String,
            _ title: String,
            exit exitStatus: Int32? = nil,
            _ meaning: String,
            _ remedy: String
        ) {
            self.code = code
            self.title = title
            self.meaning = meaning
            self.remedy = remedy
            self.exitStatus = exitStatus
        }
    }

    package static func entry(for code: String) -> Entry? {
        let code = code.uppercased()
        return all.first { $0.code == code }
    }

    package static let all: [Entry] = [keys, node, log, disk, others, people, record].flatMap { $0 }

    private static let node: [Entry] = [
        Entry(
            "E-NODE-AMNESIA",
            "The log is not what this node has promised",
            exit: 74,
            "The mark beside the log, or the rows folded from it, prove that records were durable "
                + "which are now gone or changed. A node with peers fetches them. One by itself "
                + "does not start, or not serve their partition, and nothing was changed.",
            "Check the disk. Without peers: if there is a backup, restore it into another folder (Deploy/run --restore). "
                + "Else `warbler log verify` names what is gone and `warbler log accept-loss` goes on without it."
        ),
        Entry(
            "E-NODE-MARK",
            "The mark is missing or damaged",
            exit: 74,
            "The file that proves how far the log must reach cannot be read in either slot: "
                + "nobody knows whether something is missing.",
            "Restore it from a copy of the same moment, or go on with what is there: "
                + "`warbler log accept-loss`."
        ),
        Entry(
            "E-NODE-LOCKED",
            "Another process uses this data folder",
            exit: 75,
            "Only one warblerd may have a data folder open.",
            "Stop the other one (Deploy/run --stop), or give this one another folder."
        ),
        Entry(
            "E-NODE-NAME",
            "The server name differs from the data's",
            exit: 78,
            "Every ID in the data contains the name it was made with; it can never change. The "
                + "file `identity` in the data folder holds it.",
            "Set `server.name` back to the name the message gives, or use a new data folder."
        ),
        Entry(
            "E-NODE-PARTITIONS",
            "The partition count differs from the data's",
            exit: 78,
            "Rooms and accounts are spread over the number chosen at the first start.",
            "Set `partitions.count` back to the number the message gives."
        ),
        Entry(
            "E-NODE-BENCH",
            "This data folder was made by --bench",
            exit: 78,
            "It may hold unencrypted data, so it opens in no normal start, and a normal one "
                + "opens in no bench run.",
            "Use another data folder."
        ),
        Entry(
            "E-NODE-VERSION",
            "The data was written by a release whose format this one does not read",
            exit: 78,
            "The message names the format. Data folders of the first one (`warbler 1`) are read by "
                + "no later release.",
            "Start the release that wrote it, or a later one; or begin with an empty data folder."
        ),
        Entry(
            "E-NODE-REMOVED",
            "This node was removed from its cluster",
            exit: 78,
            "It was told to destroy its key rings, so that its disk opens nothing of what is erased "
                + "later. It has, and ends.",
            "The data folder is of no use any more. To let the machine in again, type `warbler cluster add NAME` "
                + "on a member and paste the line that it prints: joining empties the folder."
        ),
        Entry(
            "E-NODE-PEERS",
            "The file that names the other nodes cannot be read",
            exit: 78,
            "`peers` in the data folder says which nodes there are and where this one listens. It is damaged "
                + "or of another release. Nothing was changed.",
            "Put it back from a backup of this node. If there is none, remove the node from the cluster, and "
                + "join again with an empty data folder."
        ),
        Entry(
            "E-JOIN-DATA",
            "The data folder has another server",
            exit: 78,
            "A machine joins a cluster with an empty data folder: what is in this one would be lost. It may be "
                + "that of a node whose cluster went on without it.",
            "Choose another folder (--data), or remove what is there, if nobody needs it: Deploy/run --uninstall "
                + "--purge."
        ),
        Entry(
            "E-JOIN-CUTOFF",
            "Joining a cluster was cut off",
            exit: 78,
            "The data folder is only half that of a new node, and no server starts with that.",
            "Paste the same line again: it goes on, also after a day."
        ),
        Entry(
            "E-JOIN-LINE",
            "The join token cannot be read",
            exit: 64,
            "It was cut off or changed on its way.",
            "Copy the whole line that `warbler cluster add` printed."
        ),
        Entry(
            "E-JOIN-ADDRESS",
            "Where others reach this machine is no address",
            exit: 64,
            "It is a host's name, or an IPv4 or IPv6 address, perhaps with a port.",
            "Leave --address away: the member sees where the machine calls from."
        ),
        Entry(
            "E-JOIN-REFUSED",
            "The cluster did not let this machine in",
            exit: 77,
            "A join token lets one machine in, for a day. This one is used, revoked or expired, the cluster has no "
                + "leader, or its members cannot call this machine; the message says which.",
            "Where the token is at fault, make another one on a member: warbler cluster add NAME. All nodes call "
                + "each other: open the port that the message names, or say another address with --address."
        ),
        Entry(
            "E-JOIN-UNREACHABLE",
            "The member named by the join token cannot be reached",
            exit: 75,
            "Nobody answered at its address, or whoever did has another key than the token names.",
            "See that the member runs, and that nothing between the machines closes the port. If the address "
                + "is wrong, make a token with the right one: warbler cluster add NAME --address HOST."
        ),
        Entry(
            "E-SNAPSHOT-WRITE",
            "The snapshot could not be written",
            "Its file is there already, or its folder is missing, full, or not for the user that runs the "
                + "server. Nothing is left of it.",
            "Name another file, in a folder that the server may write to and that has room."
        ),
        Entry(
            "E-SNAPSHOT-BEHIND",
            "This node does not have everything yet",
            "A snapshot holds all that anybody was answered. Others know more than this node, and it cannot "
                + "reach them.",
            "Ask another node, or see with `warbler cluster status` what is wrong."
        ),
        Entry(
            "E-SNAPSHOT-READ",
            "The snapshot cannot be read",
            exit: 78,
            "It was cut off or changed since it was written, or it is something else. The message says at which "
                + "byte. Nothing starts from half of it.",
            "Take another copy of the file; `warbler snapshot check` reads one through."
        ),
        Entry(
            "E-SNAPSHOT-KEY",
            "The recovery key is another one, or none",
            exit: 78,
            "A snapshot opens with the key that it was made for only. The message names that key; `warbler "
                + "snapshot export` named it, too.",
            "Look for the recovery file that was kept. Typed from paper, case and spaces do not count."
        ),
        Entry(
            "E-BACKUP-TARGET",
            "A backup target cannot be written to",
            "It is away, full, read-only, or holds the backups of another cluster or for another recovery key; or it "
                + "has what this server lost. The message says which. People notice nothing, but what was said since "
                + "is nowhere else.",
            "Put the target right: the backup goes on by itself, from where it was. `warbler backup status` says "
                + "until when everything can be restored. Where the server has lost something, restore what lies "
                + "there, or begin in an empty folder to go on without it."
        ),
        Entry(
            "E-BACKUP-DRILL",
            "A backup was restored for practice, and something is wrong",
            "What lies at the target is damaged or incomplete, or is not what the servers have. The message names the "
                + "object. A restore would meet the same.",
            "Look at the target. Then begin a new backup in an empty place (`warbler backup start`), and try that with "
                + "`warbler backup drill`. Keep the old one: it may still be good up to an earlier moment."
        ),
        Entry(
            "E-RESTORE-MOMENT",
            "There is no such moment in the backup",
            exit: 64,
            "It is written as the message shows, in UTC, and lies between the server's beginning and the last moment "
                + "that was shipped.",
            "Choose an earlier one, or leave --to away."
        ),
        Entry(
            "E-RESTORE-DATA",
            "The data folder is not empty",
            exit: 78,
            "A backup is restored into an empty data folder: what is in this one would be lost.",
            "Choose another folder (--data), or remove what is there, if nobody needs it: Deploy/run --uninstall "
                + "--purge."
        ),
        Entry(
            "E-RESTORE-CUTOFF",
            "A restore was cut off",
            exit: 78,
            "The data folder holds a part of a snapshot, and no server starts with that.",
            "Run the same line again: it begins anew."
        ),
        Entry(
            "E-CLUSTER-FILES",
            "Other nodes do not have all uploaded files yet",
            "A new node gets the log first, and then the pictures and other files that people uploaded.",
            "Wait: `warbler cluster status` says how many files each node lacks. If one is down, start it; if its disk "
                + "is full, free some space. `cluster remove --force` loses what no other node has."
        ),
        Entry(
            "E-CLUSTER-QUORUM",
            "Too few nodes are up for that",
            "Whatever is recorded, and every change of the cluster, needs a majority of the nodes that vote. "
                + "Until they are there, this node answers nobody, and goes on by itself then.",
            "`warbler cluster status` says which nodes are down, or cannot be called from here: start them. If "
                + "their addresses have changed: `warbler help cluster address`. If most of them are lost for "
                + "good: `warbler help cluster recover`."
        ),
        Entry(
            "E-CLUSTER-VOTER",
            "The only node that votes has lost what it had promised",
            exit: 74,
            "In a cluster of two, one node decides, and the other has copies. This one decided, and the end of its "
                + "log is gone, or its disks are of the past. The other may not take over by itself: it cannot know "
                + "whether it has the last of it.",
            "On the other node: `warbler cluster recover` says up to when everything is there, and with --yes it "
                + "goes on with that. Then remove what this machine has, and let it in again: "
                + "`warbler cluster add NAME`."
        ),
        Entry(
            "E-CLUSTER-ADDRESS",
            "It is not clear where the other nodes reach this one",
            "The machine has several addresses, or none that others could reach.",
            "Say it once: warbler cluster add NAME --address HOST. Where it has changed since: warbler cluster "
                + "address HOST."
        ),
        Entry(
            "E-NODE-EMPTY",
            "The data folder is empty, and it was not before",
            exit: 78,
            "A server had its data there. As a rule its disk is not mounted. Begun anew, the server would log everybody "
                + "out, and know nobody.",
            "Mount the disk and start again. If the data are lost: on a node of a cluster, remove it and let it join "
                + "again; else restore a backup (Specs/Operations.md). To begin a new server, remove the file that the "
                + "message names."
        ),
        Entry(
            "E-NODE-START",
            "The node could not start or go on",
            exit: 74,
            "It met something that has no code of its own; the message says what.",
            "Start it again. If it ends the same way, keep a copy of the data folder and report "
                + "the message."
        ),
        Entry(
            "E-NODE-REPLAY",
            "The node is still replaying its log",
            "After a start, the newest records are folded again before clients are served.",
            "Wait; `warbler status` and the metric warbler_replay_entries_left show how long. A node that waits "
                + "for others says `no_quorum` there."
        ),
        Entry(
            "E-NODE-TIME",
            "The machine's time is behind the log",
            "The newest record was made at a later time than it is now. Either the time is wrong "
                + "now, and messages are dated wrong; or it was ahead when that record was made. "
                + "Order is kept in both cases, but answers kept for retries stay until time has "
                + "caught up.",
            "Compare `date -u` with a clock that is right, and let NTP set it. If it is right now, "
                + "there is nothing to do."
        ),
        Entry(
            "E-NODE-CLOCK",
            "A node's time is not that of the others",
            "Records carry their leader's time, and no node takes over one that is more than half a "
                + "second ahead of its own. A node that far off most others leads nothing while "
                + "they are a majority without it, and serves what they lead.",
            "Compare `date -u` on all nodes, and let NTP set them. Nothing has to be restarted."
        ),
        Entry(
            "E-NODE-STALLED",
            "The watchdog stopped a stalled node",
            exit: 74,
            "The thread that runs all partitions made no progress for 20 s, and the other nodes took over "
                + "its partitions. The log line names the command that was running and the account that sent it.",
            "Restart the node. If the log names an account, lock it with `warbler user lock` and report the "
                + "log line as a bug. If it names no command, check `dmesg` for disk errors."
        ),
        Entry(
            "E-NODE-ROLLBACK",
            "The node's disks are of the past",
            exit: 74,
            "Another node knows of a later start of this one. Its folders were put back from a copy, or "
                + "two processes run on copies of them. What it had promised since is forgotten, so "
                + "its next start gives up what is stored and fetches everything from the others. Where this was "
                + "the only node that votes, it says how to go on.",
            "Stop the other process, if there is one, and start this one again. Delete nothing."
        ),
    ]

    private static let log: [Entry] = [
        Entry(
            "E-LOG-HOLE",
            "A record of the log is damaged",
            exit: 74,
            "It does not fit its digest or its place. While the rows folded from it are there, it is "
                + "served and named; else its partition is out of service and the others serve. The "
                + "node does not start where that is the key partition or the control plane, or where "
                + "a file that is put right would bring records back; nothing was changed then.",
            "Check the disk. A node with peers fetches the record from them. Without: "
                + "put the file that is named right if there is a copy of it, and "
                + "everything is there. Else restore a backup into another folder (Deploy/run "
                + "--restore). If there is none, stop the node: `warbler "
                + "log verify` names all that is damaged, `warbler log accept-loss` records the "
                + "loss in the log itself."
        ),
        Entry(
            "E-LOG-UNREADABLE",
            "The log holds something that this release cannot read",
            exit: 74,
            "A newer release wrote it, or the release has a fault. The partition is out of service "
                + "and was left as it is; the others go on.",
            "Start the release that wrote it, or a later one. If there is none, keep a copy of the "
                + "data folder and report the message."
        ),
        Entry(
            "E-LOG-UNCONFIRMED",
            "A loss was not named as it is",
            "`warbler log accept-loss` gives up only what is repeated word for word, so that "
                + "nothing is lost by a slip. Nothing was changed.",
            "Run `warbler log verify`, and give the words it prints to `--yes-lose`."
        ),
        Entry(
            "E-LOG-SHARED",
            "What is damaged here is whole on other nodes",
            "Other nodes have replicas, so nothing is lost, and `warbler log "
                + "accept-loss` gives up nothing that they hold. Nothing was changed.",
            "Start the node, with most of the others up: it replaces by itself what it cannot trust. If they "
                + "are gone for good, start it all the same: `warbler cluster recover` goes on with what is left."
        ),
        Entry(
            "E-LOG-SOUND",
            "Nothing is damaged",
            "`warbler log accept-loss` found every record as it was written, up to the last one "
                + "that was promised. Nothing was changed.",
            "Nothing; start the node."
        ),
    ]

    private static let disk: [Entry] = [
        Entry(
            "E-DISK-LOW",
            "Little disk space is left",
            "Less than `storage.reserve_low_bytes` is free: writes are answered 503 with "
                + "Retry-After. Reads go on, and redactions, logouts and what else gives space "
                + "or access back.",
            "Make room. Writes resume by themselves."
        ),
        Entry(
            "E-DISK-CRITICAL",
            "Almost no disk space is left",
            "Less than `storage.reserve_critical_bytes` is free: redactions and logouts are "
                + "answered 503 too. Reads go on, and what the node owes itself is written.",
            "Make room now. Writes resume by themselves."
        ),
        Entry(
            "E-DISK-FULL",
            "The disk is full",
            exit: 74,
            "The log itself met ENOSPC. Nothing unsynced was acknowledged; the node stopped.",
            "Make room, then start again."
        ),
        Entry(
            "E-DISK-IO",
            "The disk failed",
            exit: 74,
            "A read or write of the store met an error of the system.",
            "Check the disk (dmesg, smartctl), then start again."
        ),
        Entry(
            "E-DISK-STALLED",
            "The disk does not answer",
            exit: 74,
            "The log's disk has not finished a sync for 20 s, and other nodes have taken over what this "
                + "one led. A node by itself goes on waiting.",
            "Check the disk (dmesg, smartctl) or what it hangs on, then start again."
        ),
        Entry(
            "E-DISK-DAMAGED",
            "A file of the store is damaged",
            exit: 74,
            "A checksum does not fit, or a file is missing.",
            "Start again: rows are rebuilt from the log, and damaged records are fetched from "
                + "other nodes. A node by itself names them: `warbler log verify`. Where that cannot "
                + "read the file either, a backup has it (Deploy/run --restore)."
        ),
    ]

    private static let others: [Entry] = [
        Entry(
            "E-CONFIG",
            "The configuration has errors",
            exit: 78,
            "Each is listed with its file and line.",
            "Correct them, and run `warbler config check FILE`. That command does not read CA and identity files."
        ),
        Entry(
            "E-LISTEN",
            "An address cannot be listened on",
            exit: 75,
            "It is in use, not this machine's, or the port is below 1024 and the server is not "
                + "root.",
            "ss -ltnp shows who has the port; choose another under `listen`."
        ),
        Entry(
            "E-TLS",
            "The certificate or its key cannot be used",
            exit: 78,
            "At the start this ends the server (exit 78); when files change later, the old "
                + "ones stay in use. One that has expired, or soon will, is named in the log every day, and serves on: "
                + "but clients refuse it.",
            "Check that both are PEM, belong together, and can be read by the server's user. A new certificate is taken "
                + "over by SIGHUP."
        ),
        Entry(
            "E-ADMIN-PEER",
            "You may not use the administration socket",
            "Only the user that runs the server, and root, are answered.",
            "Use sudo, or sudo -u USER."
        ),
        Entry(
            "E-ADMIN-COMMAND",
            "The node knows no such command",
            "The command line tool is newer or older than the server.",
            "Use the `warbler` that came with the running `warblerd`."
        ),
        Entry(
            "E-ADMIN-UNKNOWN",
            "The node gave no reason",
            "It refused the command with an answer this tool does not understand.",
            "Look into the server's log; use the `warbler` that came with the `warblerd`."
        ),
        Entry(
            "E-ADMIN-ARGUMENT",
            "An argument of the command is missing or wrong",
            "The message names it.",
            "Correct it; `warbler help COMMAND` lists the arguments."
        ),
    ]
}
