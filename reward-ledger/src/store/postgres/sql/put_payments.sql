-- Inserts imported payment attempts. An attempt id that another order has taken meanwhile is not written.
INSERT INTO payment_attempt AS p (attempt_id, order_id, order_key, resource, fencing_token, currency, amount, started_at_ms,
    status, active_key, found_at_ms, found_by_token, found_by_reason, note,
    contradicted_at_ms, contradicted_by_token, contradicted_by_reason, contradiction_note, settled_at_ms, settled_reason,
    order_in_kind, gateway, reference, data, pending, resend_until_ms, charged_amount, recording, closed_reason, extra_charges)
SELECT * FROM unnest($1::text[], $2::text[], $3::text[], $4::bytea[], $5::bigint[], $6::text[], $7::bigint[], $8::bigint[],
    $9::text[], $10::text[], $11::bigint[], $12::bigint[], $13::text[], $14::text[],
    $15::bigint[], $16::bigint[], $17::text[], $18::text[], $19::bigint[], $20::text[],
    $21::text[], $22::text[], $23::text[], $24::text[], $25::boolean[], $26::bigint[], $27::bigint[], $28::text[], $29::text[],
    $30::text[])
ON CONFLICT (attempt_id) DO UPDATE SET order_key = excluded.order_key WHERE p.order_id = excluded.order_id
RETURNING true
