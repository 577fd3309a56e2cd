-- Moves the sequence past the imported ids. Unlike nextval, setval requires the UPDATE privilege.
SELECT CASE WHEN has_sequence_privilege('reward_claim_number', 'UPDATE') THEN setval('reward_claim_number', highest)
    ELSE (SELECT max(nextval('reward_claim_number')) FROM generate_series(last + 1, highest)) END
FROM (SELECT last_value - (NOT is_called)::int FROM reward_claim_number) drawn (last),
    (SELECT max(id) FROM reward_ledger) stored (highest)
WHERE last < highest
