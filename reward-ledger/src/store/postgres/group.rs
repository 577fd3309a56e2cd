//! One transaction: a group of jobs, each on top of the ones before it.
//!
//! Runs the jobs over what was read so far, reads and locks what they missed, and runs them again until they miss
//! nothing; then, if they need numbers, draws those and runs them for the last time; writes and commits. Which connection, and what to do when it
//! fails, is the lane's business.

use super::changes::Changes;
use super::decode::{column, time};
use super::fetch::{self, Hold};
use super::link::{Link, Params, insert_claims};
use super::rows::{LoadedRows, OpenRows};
use super::stage::PostgresStage;
use super::statements as sql;
use super::trouble::{Trouble, failed};
use super::{DRAWING_LOCK, PostgresConfig, READERS_LOCK, WRITERS_LOCK, number};
use crate::error::StorageFailure;
use crate::store::Standing;
use crate::store::job::{Job, Value};
use crate::store::records::{HeadRow, ImportRow};
use crate::store::rows::{Rows as _, Writes};
use crate::store::schema::{Key, Row};
use crate::store::transaction::Transaction;
use crate::types::ClaimId;

/// Runs of one group at the most. Each one that misses something reads it, so jobs that need more than a few are wrong.
const RUNS_MAX: u32 = 64;

/// What a lane is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Purpose {
    /// New claims.
    Claims,
    /// Everything else that writes: one at a time over all processes.
    Rest,
    /// Reads, all of a group at one moment.
    Reads,
}

/// Whom a transaction waits for before it reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    /// Nobody. What looks often must: every new group stands in line behind one that waits.
    ForNobody,
    /// All that have drawn numbers and not committed.
    ForWriters,
}

/// What transactions are run with.
#[derive(Debug)]
pub(super) struct Session<'a> {
    pub(super) link: &'a Link,
    pub(super) purpose: Purpose,
    pub(super) config: &'a PostgresConfig,
    /// The lane's name, and the number of this group in it.
    pub(super) lane: &'a str,
    pub(super) group: i64,
}

/// A group that was committed, or that wrote nothing.
pub(super) type Answers = Vec<Result<Value, StorageFailure>>;

/// One run of a group's jobs; it counts if it missed nothing.
struct Trial {
    answers: Answers,
    /// The last number that the jobs came to.
    last: u64,
    writes: Option<Writes>,
}

impl Session<'_> {
    /// Answers a group of jobs.
    pub(super) async fn run(&self, jobs: &[Box<dyn Job>]) -> Result<Answers, Trouble> {
        self.at(PostgresStage::BeforeTransaction)?;
        let mut rows = LoadedRows::new(match self.purpose {
            Purpose::Claims => OpenRows::DoNotMatter,
            Purpose::Rest | Purpose::Reads => OpenRows::Matter,
        });
        // Before anything is asked, it is found out what to ask for: that goes out right behind the beginning.
        self.trial(jobs, &rows)?;
        let misses = rows.take_misses();
        // No unique key spans claims and voids, so a void waits for the claims in progress and holds back new ones.
        let wait = match self.purpose == Purpose::Rest
            && misses.units.iter().any(|it| matches!(it, Key::Void(..)))
        {
            true => Wait::ForWriters,
            false => Wait::ForNobody,
        };
        let (begun, ()) = tokio::try_join!(
            biased;
            self.begin(wait),
            fetch::fetch(self.link, &mut rows, misses, self.hold()),
        )?;
        put_head(&mut rows, begun.last);
        if let Some(import) = begun.import {
            rows.put(Row::Import(import));
        }
        let mut trial = self.trial(jobs, &rows)?;
        for _ in 1..RUNS_MAX {
            let misses = rows.take_misses();
            if misses.are_none() {
                break;
            }
            fetch::fetch(self.link, &mut rows, misses, self.hold()).await?;
            trial = self.trial(jobs, &rows)?;
        }
        if !rows.take_misses().are_none() {
            // What each job reads may hang on the one before it, as with the leases of many publishers.
            if jobs.len() > 1 {
                return Err(Trouble::OneByOne);
            }
            return Err(Trouble::Refused(StorageFailure::Database {
                action: "run a transaction",
                source: "it needed too many rounds of reads".into(),
            }));
        }
        self.at(PostgresStage::BeforeWrites)?;
        self.finish(jobs, rows, begun, trial).await
    }

    /// Runs the jobs. One that missed something may fail for want of it.
    fn trial(&self, jobs: &[Box<dyn Job>], rows: &LoadedRows) -> Result<Trial, Trouble> {
        let mut transaction = Transaction::begin(rows, self.config.protections())?;
        Ok(Trial {
            answers: jobs.iter().map(|job| job.serve(&mut transaction)).collect(),
            last: transaction.last_number().get(),
            writes: transaction.finish().map(|(writes, _)| writes),
        })
    }

    async fn finish(
        &self,
        jobs: &[Box<dyn Job>],
        mut rows: LoadedRows,
        begun: Begun,
        mut trial: Trial,
    ) -> Result<Answers, Trouble> {
        let base = begun.last;
        if trial.last > base {
            let before = self.draw_numbers(trial.last - base).await?.saturating_sub(1);
            if before != base {
                put_head(&mut rows, before);
                trial = self.trial(jobs, &rows)?;
            }
        }
        // A row that another session made meanwhile had one of the numbers of the trials, and was hidden by it.
        if rows.has_missed() {
            return Err(Trouble::Overtaken(StorageFailure::Database {
                action: "run a transaction",
                source: "a concurrent transaction used the same claim ids".into(),
            }));
        }
        let Trial { answers, writes, .. } = trial;
        let changes = match writes {
            Some(writes) if answers.iter().all(Result::is_ok) => Some(Changes::of(writes, &rows)?),
            Some(_) if jobs.len() > 1 => return Err(Trouble::OneByOne),
            // A replay may rest on a commit that is visible but never reached the standby. Committing waits for it.
            None if begun.has_synchronous_standby => Some(Changes::default()),
            Some(_) | None => None,
        };
        let Some(changes) = changes else {
            self.link.roll_back().await?;
            return Ok(answers);
        };
        tokio::try_join!(
            biased;
            changes.write(self.link, insert_claims(self.config.protections())),
            self.note_group(),
        )?;
        self.commit(answers).await
    }

    /// Lets the lane's row say, from the commit on, that this group was committed.
    async fn note_group(&self) -> Result<(), Trouble> {
        let action = "record the commit";
        let params: Params<'_> = &[&self.lane, &self.group];
        match self.link.write(action, sql::COMMIT_LANE, params).await? {
            1 => Ok(()),
            _ => Err(Trouble::timed_out(action)),
        }
    }

    async fn commit(&self, answers: Answers) -> Result<Answers, Trouble> {
        self.at(PostgresStage::BeforeCommit)?;
        let committed = self.link.commit().await;
        let passed = self.at(PostgresStage::AfterCommit);
        match (committed, passed) {
            (Ok(()), Ok(())) => Ok(answers),
            (Err(refused @ Trouble::Overtaken(_)), Ok(())) => Err(refused),
            (Err(trouble), _) | (Ok(()), Err(trouble)) => Err(Trouble::Unknown {
                failure: trouble.into_failure(),
                answers,
            }),
        }
    }

    /// Begins the transaction; answers with where the ledger stands. All of it is sent at the first poll, in order, so that
    /// whatever is sent next is done within the transaction and, where it is alone, once it is.
    async fn begin(&self, wait: Wait) -> Result<Begun, Trouble> {
        let link = self.link;
        let begun = async { link.rows("read the last number", sql::LAST_NUMBER, &[]).await };
        if self.purpose == Purpose::Reads {
            let begin = link.begin(sql::BEGIN_READING);
            let (_, begun) = tokio::try_join!(biased; begin, begun)?;
            return Begun::read(&begun);
        }
        let enter_alone = async {
            if self.purpose != Purpose::Rest {
                return Ok(Vec::new());
            }
            link.rows("take the writers' lock", sql::ENTER_ALONE, &[&WRITERS_LOCK])
                .await
        };
        let wait_for_writers = async {
            match wait {
                Wait::ForWriters => {
                    link.rows("wait for claims", sql::WAIT_FOR_WRITERS, &[&READERS_LOCK])
                        .await
                }
                Wait::ForNobody => Ok(Vec::new()),
            }
        };
        let (_, _, _, entered, begun) = tokio::try_join!(
            biased;
            link.begin(sql::BEGIN),
            enter_alone,
            wait_for_writers,
            async { link.rows("take the audit lock", sql::ENTER, &[&READERS_LOCK]).await },
            begun,
        )?;
        let mut begun = Begun::read(&begun)?;
        for row in &entered {
            self.config.refuse_unsafe(column(row, 1)?, column(row, 2)?)?;
            begun.has_synchronous_standby = column(row, 3)?;
        }
        Ok(begun)
    }

    async fn draw_numbers(&self, count: u64) -> Result<u64, Trouble> {
        let action = "allocate claim ids";
        let row = self
            .link
            .last_row(action, &sql::draw_numbers(DRAWING_LOCK, count))
            .await?;
        match [0, 1].map(|at| row.get(at).and_then(|text| text.parse::<u64>().ok())) {
            [Some(first), Some(last)] if last - first + 1 == count => Ok(first),
            _ => Err(Trouble::Overtaken(failed(
                action,
                "reward_claim_number did not issue consecutive numbers",
            ))),
        }
    }

    fn hold(&self) -> Hold {
        match self.purpose {
            Purpose::Claims | Purpose::Rest => Hold::Yes,
            Purpose::Reads => Hold::No,
        }
    }

    /// A test's hook that fails stands for a connection that is cut.
    pub(super) fn at(&self, stage: PostgresStage) -> Result<(), Trouble> {
        self.config.hook().at(stage).map_err(|error| {
            Trouble::Lost(StorageFailure::Database {
                action: "pass a stage",
                source: error.into(),
            })
        })
    }
}

/// Where the ledger stands when a transaction begins.
#[derive(Debug, Clone, Copy)]
pub(super) struct Begun {
    /// The last number that was drawn.
    last: u64,
    import: Option<ImportRow>,
    has_synchronous_standby: bool,
}

impl Begun {
    /// Of a row of [`sql::LAST_NUMBER`].
    fn read(found: &[tokio_postgres::Row]) -> Result<Self, Trouble> {
        let Some(row) = found.first() else {
            return Err(Trouble::timed_out("read a number"));
        };
        let import = match column::<Option<i64>>(row, 1)? {
            Some(exported_ms) => Some(ImportRow {
                exported_ms: number("import", exported_ms)?,
                is_finished: column(row, 2)?,
            }),
            None => None,
        };
        Ok(Self {
            last: number("claim number", column(row, 0)?)?,
            import,
            has_synchronous_standby: false,
        })
    }
}

/// Where the ledger stands, as far as a group needs it: what is counted in the outbox is counted there.
fn put_head(rows: &mut LoadedRows, last_claim: u64) {
    let head = HeadRow {
        last_claim,
        ..HeadRow::default()
    };
    rows.put(Row::Head(head));
}

impl Session<'_> {
    /// The number of the lane's last group that was committed. One that is still under way is waited for.
    pub(super) async fn last_committed(&self) -> Result<i64, Trouble> {
        let action = "look up a commit";
        self.at(PostgresStage::BeforeLookUp)?;
        let found = self.link.transact(action, sql::ASK_LANE, &[&self.lane]).await?;
        match found.first() {
            Some(row) => Ok(column(row, 0)?),
            None => Err(Trouble::timed_out(action)),
        }
    }
}

/// How far the ledger has come. Writers are let on before the outbox is counted.
pub(super) async fn standing(link: &Link, wait: Wait) -> Result<Standing, Trouble> {
    let action = "read the ledger's status";
    link.begin(sql::BEGIN_READING).await?;
    if wait == Wait::ForWriters && !link.holds_snapshot() {
        link.rows(action, sql::WAIT_FOR_WRITERS, &[&READERS_LOCK]).await?;
    }
    // A sequence is read at its current value, whatever the transaction's snapshot.
    let begun = Begun::read(&link.rows(action, sql::LAST_NUMBER, &[]).await?)?;
    match wait {
        Wait::ForWriters => {
            link.roll_back().await?;
            link.begin(sql::BEGIN_READING).await?;
        }
        Wait::ForNobody if begun.import.is_some_and(|import| !import.is_finished) => {
            return Err(StorageFailure::ImportUnfinished.into());
        }
        Wait::ForNobody => {}
    }
    let counted = link.rows(action, sql::COUNT_OUTBOX, &[]).await?;
    link.roll_back().await?;
    let (open, dead, contradicted, oldest) = match counted.first() {
        Some(row) => (column(row, 0)?, column(row, 1)?, column(row, 2)?, column(row, 3)?),
        None => (0, 0, 0, None),
    };
    Ok(Standing {
        last: ClaimId::new(begun.last),
        outbox_open: number("outbox", open)?,
        outbox_oldest: oldest.map(|at| time("outbox", at)).transpose()?,
        outbox_dead: number("outbox", dead)?,
        payments_contradicted: number("payment attempt", contradicted)?,
    })
}
