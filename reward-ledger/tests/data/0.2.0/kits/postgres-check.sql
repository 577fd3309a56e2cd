SELECT concat_ws(' ', resource, token) FROM fence;
SELECT concat_ws(' ', outcome, amount, fence_token) FROM reward_grant_once('lock', 8, 42, 's34:player-42:Rank-1', 500);
SELECT concat_ws(' ', player_id, reward_event_id, state) FROM reward_grant_outbox;
SELECT 'collected' FROM order_payment_collect(NULL);
SELECT order_payment_report('lock', 8, 'waiting', 'failed')::text;
SELECT concat_ws(' ', attempt_id, order_id, amount, status, stale_approval, contradicted) FROM order_payment ORDER BY attempt_id;
