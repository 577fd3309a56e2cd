-- The sums of the claims that were recorded from $1 to $2, and the negative sums of those that were reversed then. They are
-- grouped by item, by ClaimKind, and by the span of time, whose starts are $3.
--
-- The kind comes from the receipt's bytes, as in types/receipt_bytes.rs, because reward_receipt_extras is too slow for every row.
SELECT ($3::bigint[])[span], replace(item, E'cost\t', ''), kind, (sign * amount)::text
FROM (
    SELECT width_bucket(at_ms, $3) AS span, item, sign, sum(amount) AS amount,
        CASE WHEN get_byte(receipt, 0) = 1 THEN 'grant'
        -- It ends with the player's text id, whose tag and length no text can contain. This only saves time.
        WHEN get_byte(receipt, length(receipt) - octet_length(player_text) - 3) = 1
            AND get_byte(receipt, length(receipt) - octet_length(player_text) - 2) = 0 THEN 'grant'
        ELSE CASE substr(receipt, length(receipt) - 3)
            WHEN decode('06000101', 'hex') THEN 'cost'
            WHEN decode('06000102', 'hex') THEN 'exchange'
            WHEN decode('06000103', 'hex') THEN 'partial refund'
            -- The tag of a source key follows 41 bytes, four texts with their lengths, and the player's text id.
            ELSE CASE WHEN redeemed_source IS NOT NULL OR decode('02', 'hex') = substr(receipt,
                50 + coalesce(length(resource), 0) + length(convert_to(reward_event_id || item || attempt_id, 'UTF8'))
                    + coalesce(3 + octet_length(player_text), 0), 1)
                THEN 'purchase' ELSE 'grant' END
            END
        END AS kind
    FROM (
        SELECT recorded_at_ms AS at_ms, 1 AS sign, c.* FROM reward_claim c WHERE recorded_at_ms BETWEEN $1 AND $2
        UNION ALL
        SELECT v.at_ms, -1, c.* FROM reward_reversal v JOIN reward_claim c USING (claim_id) WHERE v.at_ms BETWEEN $1 AND $2
    ) entry
    GROUP BY span, item, sign, kind
) sums
