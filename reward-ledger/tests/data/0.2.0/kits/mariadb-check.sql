SELECT resource, token FROM fence;
CALL reward_grant_once('lock', 8, 42, 's34:player-42:Rank-1', 500, @outcome, @amount, @token);
SELECT @outcome, @amount, @token;
SELECT player_id, reward_event_id, state FROM reward_grant_outbox;
CALL order_payment_collect(NULL);
CALL order_payment_report('lock', 8, 'waiting', 'failed');
SELECT attempt_id, order_id, amount, status, stale_approval, contradicted FROM order_payment ORDER BY attempt_id;
