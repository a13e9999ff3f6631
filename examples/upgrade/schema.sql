CREATE TABLE seen (id text PRIMARY KEY, kind text);
CREATE TABLE payments (order_id text NOT NULL, amount bigint NOT NULL);
