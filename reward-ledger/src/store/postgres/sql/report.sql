-- The sums of the claims that were recorded from $1 to $2, and the negative sums of those that were reversed then. They are
-- grouped by item, by ClaimKind, and by the span of time, whose starts are $3. Refunds from $5 on are also grouped by their
-- source key. Unless $4 is null, only source keys that start with it count.
--
-- The receipt's bytes are read as in types/receipt_bytes.rs, because reward_receipt_extras is too slow for every row. The rows
-- are grouped in parallel only if every function is PARALLEL SAFE, no subquery has an OFFSET, and no key is a boolean.
SELECT ($3::bigint[])[span], replace(item, E'cost\t', ''),
    CASE replace(class, 'adopted ', '')
        WHEN 'spend' THEN CASE WHEN starts_with(item, E'cost\t') THEN 'cost' ELSE 'exchange' END
        WHEN 'partial_refund' THEN 'partial refund'
        ELSE replace(class, 'adopted ', '') END,
    starts_with(class, 'adopted '), (sign * amount)::text, refunded_key,
    CASE WHEN sign = 1 AND NOT starts_with(class, 'adopted ') THEN first_grants END
FROM (
    SELECT width_bucket(at_ms, $3) AS span, item, sign, sum(amount) AS amount, count(redeemed_source) AS first_grants,
        CASE WHEN is_plain THEN 'grant' WHEN is_adopted THEN 'adopted ' || kind ELSE kind END AS class,
        CASE WHEN sign = 1 AND NOT starts_with(item, E'cost\t') THEN NULL
            WHEN at_ms >= $5 AND kind = CASE sign WHEN 1 THEN 'partial_refund' ELSE 'purchase' END THEN source_key
        END AS refunded_key
    FROM (
        SELECT recorded_at_ms AS at_ms, 1 AS sign, c.* FROM reward_claim c WHERE recorded_at_ms BETWEEN $1 AND $2
        UNION ALL
        SELECT v.at_ms, -1, c.* FROM reward_reversal v JOIN reward_claim c USING (claim_id) WHERE v.at_ms BETWEEN $1 AND $2
    ) claim,
    -- The tag of a source key follows 41 bytes, four texts with their lengths, and the player's text id.
    LATERAL (
        SELECT 50 + coalesce(length(resource), 0) + coalesce(3 + octet_length(player_text), 0)
            + length(convert_to(reward_event_id || replace(item, E'cost\t', '') || attempt_id, 'UTF8')) AS key_at
    ) place,
    LATERAL (
        SELECT
            -- It has no optional field, or ends with that id, whose tag and length no text can contain. This only saves time.
            get_byte(receipt, 0) = 1 OR (get_byte(receipt, length(receipt) - octet_length(player_text) - 3) = 1
                AND get_byte(receipt, length(receipt) - octet_length(player_text) - 2) = 0) AS is_plain,
            position(decode('04000e', 'hex') || 'ledger.adopted' || decode('0004', 'hex') || 'true' IN receipt) > 0 AS is_adopted,
            coalesce(nullif(reward_receipt_kind(receipt), 'grant'),
                CASE WHEN redeemed_source IS NOT NULL OR substr(receipt, key_at, 1) = decode('02', 'hex') THEN 'purchase' ELSE 'grant' END
            ) AS kind,
            coalesce(redeemed_source, CASE WHEN substr(receipt, key_at, 1) = decode('02', 'hex')
                THEN convert_from(substr(receipt, key_at + 3, 256 * get_byte(receipt, key_at) + get_byte(receipt, key_at + 1)), 'UTF8')
            END) AS source_key
    ) fields
    WHERE $4::text IS NULL OR (is_plain IS NOT true AND starts_with(source_key, $4))
    GROUP BY span, item, sign, class, refunded_key
) sums
