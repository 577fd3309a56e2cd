CREATE TABLE orders (id text PRIMARY KEY, amount bigint NOT NULL, status text NOT NULL DEFAULT 'open');
