-- The current types and tables. A new ledger is created from this file, and a test compares it with an upgraded one.
--
-- Text keys sort by their bytes (COLLATE "C"), as in the other stores. In every table, the player_id of a player whose id is
-- not a number is the first 8 bytes of the SHA-256 of its canonical form.

-- Each public function finds its schema through a result of this type.
CREATE DOMAIN ledger_number AS bigint;

-- A valid claim.
CREATE TYPE reward_request AS (
    -- Null, with token 0, for an unfenced claim.
    resource    bytea,
    token       bigint,
    player_id   bigint,
    player_text text,
    part        smallint,
    event       text COLLATE "C",
    event_key   text COLLATE "C",
    item        text,
    amount      bigint,
    attempt     text COLLATE "C",
    source_key  text COLLATE "C",
    source_once boolean,
    -- The position in its bundle times 256, plus the bundle's size.
    bundle      integer,
    at_ms       bigint,
    -- With any claim id.
    receipt     bytea
);

CREATE TYPE reward_decision AS (
    -- applied, replayed, stale, conflict (of the event), attempt, source, spelling or voided.
    outcome     text,
    -- The fields that differ: resource 1, player 2, event 4, item 8, amount 16, source key 32, bundle 64.
    fields      smallint,
    seen        bigint,
    -- Of the earlier grant.
    receipt     bytea,
    -- The spelling under which the event was granted, and the event that the attempt id is bound to for this player.
    earlier     text,
    bound_event text,
    -- The void, or the reversal of a replayed grant.
    void_player text,
    void_event  text,
    reversal_id bigint,
    at_ms       bigint,
    reason      text,
    -- What to write: the token, the answer to the attempt, the attempt itself, and the source key as redeemed.
    raises      boolean,
    answers     boolean,
    binds       boolean,
    redeems     boolean
);

-- The argument of a wallet function: a row of reward_ledger. A reversal has a negative amount.
CREATE TYPE ledger_entry AS (
    id        bigint,
    player_id text,
    event_id  text,
    item      text,
    amount    bigint
);

-- A row of ledger_grant_many.
CREATE TYPE reward_grant_result AS (
    outcome          text,
    claim_id         ledger_number,
    delivery         text,
    balances         jsonb,
    error_code       text,
    error_message    text,
    error_constraint text,
    takeovers        integer
);

-- What became of entries that were passed to the wallet function together.
CREATE TYPE reward_wallet_result AS (
    balances         bigint[],
    -- Null if all of them were applied. Otherwise none was.
    error_code       text,
    error_message    text,
    error_constraint text,
    -- Whether the function could not run, as opposed to rejecting an entry.
    is_broken        boolean
);

-- The input of reward_payment_transition.
CREATE TYPE reward_payment_event AS (
    -- The request of ledger_payment_step. The internal intents are start, report, supersede, close and mark_due.
    intent              text,
    order_id            text,
    kind                text,
    gateway             text,
    key_lifetime_ms     bigint,
    resend_window_ms    bigint,
    lookup_lag_ms       bigint,
    pending_lifetime_ms bigint,
    currency            text,
    amount              bigint,
    data                text,
    attempt_id          text,
    after               text,
    result              text,
    reference           text,
    note                text,
    charged_amount      bigint,
    record_failed       boolean,
    awaits_payment      boolean,
    -- As in payment_attempt.
    order_key           text COLLATE "C",
    order_in_kind       text,
    resource            bytea,
    -- A worker has a token, and an operator has a reason.
    token               bigint,
    reason              text,
    -- Whether the worker says that its own write has committed.
    recorded            boolean,
    -- The rest is read by the ledger. `seen` is the fence's token.
    at_ms               bigint,
    seen                bigint,
    is_new              boolean,
    other_active        boolean,
    other_contradicted  boolean,
    voided_references   text[]
);

GRANT USAGE ON TYPE reward_request, reward_decision, ledger_number TO PUBLIC;

-- The highest token of each resource, or 0 if none was accepted. The free space lets a new token add no index entry.
CREATE TABLE resource_fence (
    resource     bytea  PRIMARY KEY,
    token        bigint NOT NULL CHECK (token >= 0),
    -- The latest reset by an operator.
    reset_from   bigint,
    reset_at_ms  bigint,
    reset_reason text,
    CHECK (num_nulls(reset_from, reset_at_ms, reset_reason) IN (0, 3))
) WITH (fillfactor = 95);

-- One row for each player and source key, which exists only to be locked.
CREATE TABLE reward_subject_lock (
    hash bigint PRIMARY KEY
);

-- Numbers claims and reversals. A number is taken after the fence is locked, so a resource's tokens rise with the numbers.
CREATE SEQUENCE reward_claim_number AS bigint MINVALUE 1 NO CYCLE;

-- One granted item.
CREATE TABLE reward_claim (
    claim_id        bigint      PRIMARY KEY,
    player_id       bigint      NOT NULL,
    reward_event_id text        COLLATE "C" NOT NULL,
    -- Both are null in an unfenced claim.
    resource        bytea,
    fence_token     bigint,
    item            text        NOT NULL,
    amount          bigint      NOT NULL,
    attempt_id      text        NOT NULL,
    status          text        NOT NULL DEFAULT 'applied',
    recorded_at_ms  bigint      NOT NULL,
    updated_at      timestamptz NOT NULL,
    receipt         bytea       NOT NULL,
    -- The canonical event id. Null in rows written by 0.1.0.
    event_key       text        COLLATE "C",
    -- The event had already been granted under another spelling, which 0.1.0 allowed.
    is_duplicate    boolean     NOT NULL DEFAULT false,
    -- The player id as it was sent, unless that is player_id in decimal.
    player_text     text        COLLATE "C",
    -- The source key, in the first claim that has it. Later claims have it only in their receipts.
    redeemed_source text        COLLATE "C",
    CONSTRAINT reward_claim_once UNIQUE (player_id, reward_event_id)
);
CREATE INDEX reward_claim_event ON reward_claim (reward_event_id, claim_id);
CREATE INDEX reward_claim_token ON reward_claim (resource, fence_token, claim_id);
CREATE INDEX reward_claim_time ON reward_claim (recorded_at_ms, claim_id);
CREATE UNIQUE INDEX reward_claim_source ON reward_claim (redeemed_source) WHERE redeemed_source IS NOT NULL;

CREATE TABLE reward_reversal (
    claim_id        bigint PRIMARY KEY REFERENCES reward_claim,
    reversal_id     bigint NOT NULL UNIQUE,
    player_id       bigint NOT NULL,
    reward_event_id text   NOT NULL,
    at_ms           bigint NOT NULL,
    reason          text   NOT NULL
);
CREATE INDEX reward_reversal_time ON reward_reversal (at_ms, claim_id);

-- Voided source keys, and events that were voided before their grant.
CREATE TABLE reward_void (
    player_id       bigint NOT NULL,
    event_key       text   COLLATE "C" NOT NULL,
    -- Both ids as they were sent.
    player_text     text   NOT NULL,
    reward_event_id text   NOT NULL,
    at_ms           bigint NOT NULL,
    reason          text   NOT NULL,
    PRIMARY KEY (player_id, event_key)
);

-- `id` is the number of a claim, or of a reversal, which has a negative amount.
CREATE TABLE reward_ledger (
    id              bigint      PRIMARY KEY,
    player_id       bigint      NOT NULL,
    reward_event_id text        COLLATE "C" NOT NULL,
    item            text        NOT NULL,
    amount          bigint      NOT NULL CHECK (amount <> 0),
    created_at      timestamptz NOT NULL
);
CREATE INDEX reward_ledger_player ON reward_ledger (player_id, id);
CREATE UNIQUE INDEX reward_ledger_once ON reward_ledger (player_id, reward_event_id) WHERE amount > 0;
CREATE UNIQUE INDEX reward_ledger_reversed_once ON reward_ledger (player_id, reward_event_id) WHERE amount < 0;

-- Deliveries. `claim_id` is the number of the claim or reversal, and `about` is that of the claim.
CREATE TABLE reward_outbox (
    claim_id        bigint   PRIMARY KEY,
    player_id       bigint   NOT NULL,
    reward_event_id text     COLLATE "C" NOT NULL,
    about           bigint   NOT NULL,
    part            smallint NOT NULL,
    state           text     NOT NULL,
    -- When a publisher may take the row. Null once it is no longer open.
    due_ms          bigint,
    owner           text,
    since_ms        bigint,
    ended_ms        bigint,
    epoch           bigint   NOT NULL,
    tries           bigint   NOT NULL,
    first_sent_ms   bigint,
    in_doubt        boolean  NOT NULL,
    note            text     NOT NULL,
    -- Why an operator resent a row that the target may have applied.
    resend_reason   text
);
CREATE INDEX reward_outbox_open ON reward_outbox (part, player_id, claim_id) INCLUDE (due_ms) WHERE due_ms IS NOT NULL;
CREATE INDEX reward_outbox_dead ON reward_outbox (claim_id) WHERE state = 'dead';

-- Each player's first open outbox row, maintained by triggers. Publishers find their work here.
CREATE TABLE reward_outbox_head (
    player_id bigint   PRIMARY KEY,
    part      smallint NOT NULL,
    claim_id  bigint   NOT NULL,
    due_ms    bigint   NOT NULL
) WITH (
    -- Each move leaves a dead entry at the front of the index, so vacuum runs often, and without an exclusive lock.
    autovacuum_vacuum_scale_factor = 0,
    autovacuum_vacuum_threshold = 1000,
    vacuum_index_cleanup = on,
    vacuum_truncate = off
);
CREATE INDEX reward_outbox_head_due ON reward_outbox_head (part, due_ms, player_id);

-- Runs of consecutive grants that have no outbox row, because they were pruned or credited. Any other missing row is damage.
CREATE TABLE reward_outbox_pruned (
    first_id        bigint  NOT NULL,
    last_id         bigint  PRIMARY KEY,
    delivered_by_ms bigint  NOT NULL,
    credited        boolean NOT NULL DEFAULT false,
    CHECK (first_id <= last_id)
);

CREATE TABLE payment_attempt (
    attempt_id             text    COLLATE "C" PRIMARY KEY,
    order_id               text    COLLATE "C" NOT NULL,
    status                 text    NOT NULL CHECK (status IN ('READY', 'unknown', 'approved', 'failed')),
    resource               bytea   NOT NULL,
    fencing_token          bigint  NOT NULL,
    currency               text    NOT NULL,
    amount                 bigint  NOT NULL CHECK (amount > 0),
    started_at_ms          bigint  NOT NULL,
    -- Null once the attempt has failed, so an order has at most one that may be charged.
    active_key             text    CHECK (active_key = 'active'),
    -- The report that set the status: a worker's, with its token, or an operator's, with a reason.
    found_at_ms            bigint,
    found_by_token         bigint,
    found_by_reason        text,
    note                   text,
    -- The canonical order id. Null in rows written by 0.1.0.
    order_key              text    COLLATE "C",
    -- A report that disagrees with the final status, and its settlement.
    contradicted_at_ms     bigint,
    contradicted_by_token  bigint,
    contradicted_by_reason text,
    contradiction_note     text,
    settled_at_ms          bigint,
    settled_reason         text,
    -- For an order of a named kind, its id as the caller spelled it. order_id is then KIND:ID.
    order_in_kind          text,
    gateway                text,
    reference              text,
    data                   text,
    -- Whether the gateway has the attempt, and has yet to decide. It matters only while the status is unknown.
    pending                boolean NOT NULL DEFAULT false,
    resend_until_ms        bigint,
    -- The amount of an approval, if it differs.
    charged_amount         bigint,
    -- The references of further charges, one on each line.
    extra_charges          text,
    -- Unused.
    left_to_pay            boolean NOT NULL DEFAULT false,
    -- The state of the application's write for an approval. Null if the caller does not track it.
    recording              text,
    closed_reason          text,
    -- The rest schedules a checkout's gateway calls, and is not exported. Ages count from started_at_ms.
    -- How often the charge was sent, and the age from which no request is in flight. Null if that is not known.
    sends                  integer,
    quiet_age_ms           bigint,
    -- When the latest look-up began.
    lookup_age_ms          bigint,
    -- Whether the buyer has since chosen other data.
    superseded             boolean NOT NULL DEFAULT false,
    -- Deferrable, because one statement may fail an attempt and start another.
    CONSTRAINT payment_attempt_one_active UNIQUE (order_id, active_key) DEFERRABLE INITIALLY IMMEDIATE,
    CHECK ((status = 'READY') = (found_at_ms IS NULL)),
    CHECK ((found_at_ms IS NULL) = (note IS NULL)),
    CHECK (num_nonnulls(found_by_token, found_by_reason) = num_nonnulls(found_at_ms)),
    CONSTRAINT payment_attempt_contradiction CHECK (
        (contradicted_at_ms IS NULL) = (contradiction_note IS NULL)
        AND num_nonnulls(contradicted_by_token, contradicted_by_reason) = num_nonnulls(contradicted_at_ms)
        AND (settled_at_ms IS NULL) = (settled_reason IS NULL)
        AND (settled_at_ms IS NULL OR contradicted_at_ms IS NOT NULL))
);
CREATE INDEX payment_attempt_order ON payment_attempt (order_id, attempt_id);
CREATE INDEX payment_attempt_order_key ON payment_attempt (order_key);
CREATE INDEX payment_attempt_contradicted ON payment_attempt (attempt_id)
    WHERE contradicted_at_ms IS NOT NULL AND settled_at_ms IS NULL;
CREATE INDEX payment_attempt_unresolved ON payment_attempt (attempt_id) WHERE status IN ('READY', 'unknown');

-- The payment attempts that are charged but not recorded, maintained by triggers.
CREATE TABLE payment_attempt_unrecorded (
    attempt_id text COLLATE "C" PRIMARY KEY
);

-- The claim that an attempt id was first used for.
CREATE TABLE claim_attempt (
    attempt_id      text   COLLATE "C" PRIMARY KEY,
    resource        bytea,
    player_id       bigint NOT NULL,
    reward_event_id text   NOT NULL,
    item            text   NOT NULL,
    amount          bigint NOT NULL
);

-- The first reply to an attempt id with a token, which is 0 if it was unfenced. Refusals are deleted by age.
CREATE TABLE claim_answer (
    attempt_id    text   COLLATE "C",
    fence_token   bigint,
    outcome       text   NOT NULL,
    at_ms         bigint NOT NULL,
    -- For a stale token: the highest token then, and whether the reply had a receipt.
    seen          bigint,
    receipt_shown boolean,
    -- For a conflict: as in reward_decision.
    fields        smallint,
    PRIMARY KEY (attempt_id, fence_token)
);
CREATE INDEX claim_answer_refused ON claim_answer (at_ms) WHERE outcome <> 'accepted';

-- The latest commit of each writing connection, so that one whose reply was lost can be looked up.
CREATE TABLE reward_lane (
    lane      uuid        PRIMARY KEY,
    committed bigint      NOT NULL,
    seen_at   timestamptz NOT NULL DEFAULT now()
);

-- The export that this ledger was imported from, if any. Nothing is served until the import has finished.
CREATE TABLE reward_import (
    one         boolean PRIMARY KEY DEFAULT true CHECK (one),
    exported_ms bigint  NOT NULL,
    is_finished boolean NOT NULL
);

-- Where the outbox was last seen. If this row is missing or does not match, the database was restored or has failed over.
CREATE TABLE reward_origin (
    one          boolean PRIMARY KEY DEFAULT true CHECK (one),
    identity     jsonb   NOT NULL,
    -- Equals xmin, unless the row was loaded from a dump. Every update resets it.
    written_by   bigint  NOT NULL DEFAULT txid_current() % 4294967296,
    -- The outbox records every delivery that was sent before this time.
    confirmed_ms bigint  NOT NULL DEFAULT 0,
    -- Undelivered rows up to this id remain to be marked as in doubt.
    doubt_upto   bigint
);

CREATE TABLE reward_setting (
    name  text PRIMARY KEY,
    value text NOT NULL
);

-- The balances of a ledger that keeps them. `player` is in canonical form. The free space lets a new balance add no index entry.
CREATE TABLE reward_kept_balance (
    player    text     COLLATE "C",
    item      text     COLLATE "C",
    balance   bigint   NOT NULL,
    -- The rest is unused. Logical replication from version 0.7.0 needs these columns.
    closed_id bigint   NOT NULL DEFAULT 0,
    added_ids bigint[] NOT NULL DEFAULT '{}',
    newest_id bigint   NOT NULL DEFAULT 0,
    PRIMARY KEY (player, item)
) WITH (fillfactor = 90);

-- The installer puts functions.sql here.
@FUNCTIONS@

CREATE UNIQUE INDEX reward_claim_spelled_once ON reward_claim (reward_claim_key(player_id, reward_event_id, event_key))
    WHERE NOT is_duplicate;

-- NOT VALID only matches an upgraded ledger, whose older rows were not scanned. Every new row is checked.
ALTER TABLE reward_claim ADD CONSTRAINT reward_claim_agrees
    CHECK (reward_claim_is_valid(claim_id, player_id, amount, resource, fence_token, status, receipt)) NOT VALID;
ALTER TABLE reward_outbox ADD CONSTRAINT reward_outbox_valid
    CHECK (reward_outbox_is_valid(state, due_ms, owner, since_ms, ended_ms)) NOT VALID;
ALTER TABLE claim_answer ADD CONSTRAINT claim_answer_valid
    CHECK (reward_answer_is_valid(outcome, seen, receipt_shown, fields)) NOT VALID;
ALTER TABLE payment_attempt ADD CONSTRAINT payment_attempt_recording
    CHECK (recording IN ('due', 'done', 'closed', 'unchecked', 'uncertain')) NOT VALID;

CREATE TRIGGER reward_outbox_inserted AFTER INSERT ON reward_outbox
    REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION reward_outbox_move_heads();
CREATE TRIGGER reward_outbox_updated AFTER UPDATE ON reward_outbox
    REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION reward_outbox_move_heads();
CREATE TRIGGER reward_outbox_deleted AFTER DELETE ON reward_outbox
    REFERENCING OLD TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION reward_outbox_move_heads();
CREATE TRIGGER reward_setting_changed BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON reward_setting
    FOR EACH STATEMENT EXECUTE FUNCTION reward_setting_guard();
CREATE TRIGGER reward_void_inserted BEFORE INSERT ON reward_void FOR EACH ROW
    WHEN (NEW.player_text <> '' AND current_setting('reward.checks_voids', true) = 'on') EXECUTE FUNCTION reward_void_guard();
CREATE TRIGGER payment_attempt_inserted AFTER INSERT ON payment_attempt FOR EACH ROW
    WHEN (NEW.status = 'approved' AND NEW.recording NOT IN ('done', 'closed'))
    EXECUTE FUNCTION reward_payment_list_unrecorded();
CREATE TRIGGER payment_attempt_updated AFTER UPDATE ON payment_attempt FOR EACH ROW
    WHEN ((OLD.status = 'approved' AND OLD.recording NOT IN ('done', 'closed')) IS true
        <> ((NEW.status = 'approved' AND NEW.recording NOT IN ('done', 'closed')) IS true))
    EXECUTE FUNCTION reward_payment_list_unrecorded();
