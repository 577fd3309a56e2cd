//! The moments at which a crash is most likely to do harm, by name.
//!
//! Passing one is a trace event of the target `crash_point`, and nothing else: the store has no switch that ends it. Tests turn
//! that target on, and the library of `tests/faults` cuts the power while the line is written. So the binary that they crash
//! is the one that users run.

macro_rules! crash_points {
    ($($(#[$meaning:meta])+ $point:ident = $name:literal,)+) => {
        /// A named moment in the work of a node.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum CrashPoint {
            $($(#[$meaning])+ $point,)+
        }

        impl CrashPoint {
            /// All of them.
            pub const ALL: &[Self] = &[$(Self::$point),+];

            /// What it is called in the log.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$point => $name,)+
                }
            }
        }
    };
}

crash_points! {
    /// A view of the machine is in a file under a passing name, not synced.
    SnapshotWritten = "snapshot-written",
    /// That file is synced.
    SnapshotSynced = "snapshot-synced",
    /// It has its final name; the folder is not synced, and the log not purged.
    SnapshotRenamed = "snapshot-renamed",
    /// The log is about to drop what a snapshot holds.
    BeforePurge = "before-purge",
    /// A piece of a peer's snapshot is in a file.
    SnapshotPieceReceived = "snapshot-piece-received",
    /// A whole snapshot is about to replace the machine.
    BeforeInstall = "before-install",
    /// It has, and Raft does not know yet.
    AfterInstall = "after-install",
    /// A small file of the data directory (identity, incarnation, cluster, member) is synced under a passing name.
    NoteSynced = "note-synced",
    /// It has its final name; the folder is not synced.
    NoteRenamed = "note-renamed",
    /// A vote is about to be written.
    BeforeVote = "before-vote",
    /// It is durable; the node is not marked as a member yet, and nobody was told.
    AfterVote = "after-vote",
    /// Entries that the leader does not have are about to be cut off.
    BeforeTruncate = "before-truncate",
    /// That is durable, and the leader's entries are not written yet.
    AfterTruncate = "after-truncate",
    /// A group of records is about to be written to the log.
    BeforeAppend = "before-append",
    /// It is written, not synced.
    AppendWritten = "append-written",
    /// It is synced, and nobody was told.
    AppendSynced = "append-synced",
    /// A committed entry is about to be applied.
    BeforeApply = "before-apply",
    /// It is applied, and its callers were not told.
    AfterApply = "after-apply",
    /// The leader has the outcomes of forwarded commands, and has not sent them back.
    ForwardedApplied = "forwarded-applied",
    /// An acquire is decided, and its caller was not told.
    AcquireApplied = "acquire-applied",
    /// So is a renewal.
    RenewalApplied = "renewal-applied",
    /// So is a release.
    ReleaseApplied = "release-applied",
    /// Answers are about to be written to a client.
    BeforeReply = "before-reply",
    /// They were written.
    AfterReply = "after-reply",
}

impl CrashPoint {
    /// Says that the node is here now.
    #[inline]
    pub(crate) fn pass(self) {
        tracing::trace!(target: "crash_point", "passes <{}>", self.name());
    }
}
