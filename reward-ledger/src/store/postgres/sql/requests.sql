-- Claims as an array, from one parameter for each field.
ARRAY(SELECT ROW(
    unnest($1::bytea[]), unnest($2::bigint[]), unnest($3::bigint[]), unnest($4::text[]), unnest($5::smallint[]),
    unnest($6::text[]), unnest($7::text[]), unnest($8::text[]), unnest($9::bigint[]), unnest($10::text[]),
    unnest($11::text[]), unnest($12::boolean[]), unnest($13::integer[]), unnest($14::bigint[]), unnest($15::bytea[])
)::reward_request)
