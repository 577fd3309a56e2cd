CREATE TABLE payment_windows (id text PRIMARY KEY, order_id text NOT NULL REFERENCES orders);
