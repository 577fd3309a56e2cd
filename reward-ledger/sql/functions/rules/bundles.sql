-- A claim's place in its bundle: two bytes, with the position from 1 and the bundle's size. It is null for a single item.

CREATE OR REPLACE FUNCTION reward_bundle_place(place integer, size integer) RETURNS integer
LANGUAGE sql IMMUTABLE AS $$ SELECT CASE WHEN size > 1 THEN 256 * place + size END $$;

CREATE OR REPLACE FUNCTION reward_bundle_size(bundle integer) RETURNS integer
LANGUAGE sql IMMUTABLE AS $$ SELECT coalesce(bundle % 256, 1) $$;

-- Whether the claim is an item of a bundle other than the first, as Extras::is_later_item.
CREATE OR REPLACE FUNCTION reward_is_later_item(bundle integer) RETURNS boolean
LANGUAGE sql IMMUTABLE AS $$ SELECT coalesce(bundle / 256, 1) > 1 $$;

-- The event id of a bundle's item, as Bundle::event_at.
CREATE OR REPLACE FUNCTION reward_item_event(event text, place integer) RETURNS text
LANGUAGE sql IMMUTABLE AS $$ SELECT CASE place WHEN 1 THEN event ELSE event || '#' || place::text END $$;

-- The event id of the bundle that a claim belongs to, or the claim's own, as Bundle::event_of.
CREATE OR REPLACE FUNCTION reward_bundle_event(event text, bundle integer) RETURNS text
LANGUAGE sql IMMUTABLE AS $$
    SELECT CASE WHEN reward_is_later_item(bundle) THEN regexp_replace(event, '#[^#]*$', '') ELSE event END
$$;
