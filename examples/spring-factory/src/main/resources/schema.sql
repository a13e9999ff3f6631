CREATE TABLE IF NOT EXISTS payments (order_id text PRIMARY KEY, amount bigint NOT NULL);
