CREATE TABLE orders (id text PRIMARY KEY);
CREATE TABLE outbox (id text PRIMARY KEY);

CREATE PUBLICATION outbox FOR TABLE outbox WITH (publish = 'insert');
