-- Inserts outbox rows, or updates their progress. A pruned row that is resent is inserted again.
INSERT INTO reward_outbox (claim_id, player_id, reward_event_id, about, part,
    state, due_ms, owner, since_ms, ended_ms, epoch, tries, first_sent_ms, in_doubt, note, resend_reason)
SELECT * FROM unnest($1::bigint[], $2::bigint[], $3::text[], $4::bigint[], $5::smallint[],
    $6::text[], $7::bigint[], $8::text[], $9::bigint[], $10::bigint[], $11::bigint[], $12::bigint[], $13::bigint[],
    $14::boolean[], $15::text[], $16::text[])
ON CONFLICT (claim_id) DO UPDATE SET state = excluded.state, due_ms = excluded.due_ms, owner = excluded.owner,
    since_ms = excluded.since_ms, ended_ms = excluded.ended_ms, epoch = excluded.epoch, tries = excluded.tries,
    first_sent_ms = excluded.first_sent_ms, in_doubt = excluded.in_doubt, note = excluded.note,
    resend_reason = excluded.resend_reason
