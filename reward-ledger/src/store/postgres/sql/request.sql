-- As requests.sql, for exactly one claim. It is much cheaper to start.
ARRAY[ROW(
    ($1::bytea[])[1], ($2::bigint[])[1], ($3::bigint[])[1], ($4::text[])[1], ($5::smallint[])[1],
    ($6::text[])[1], ($7::text[])[1], ($8::text[])[1], ($9::bigint[])[1], ($10::text[])[1],
    ($11::text[])[1], ($12::boolean[])[1], ($13::integer[])[1], ($14::bigint[])[1], ($15::bytea[])[1]
)::reward_request]
