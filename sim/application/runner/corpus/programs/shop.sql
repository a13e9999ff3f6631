CREATE TABLE orders (id text PRIMARY KEY, status text NOT NULL DEFAULT 'new');
CREATE TABLE payments (id text PRIMARY KEY);
CREATE TABLE busy (id text PRIMARY KEY);
CREATE TABLE stock (remaining integer NOT NULL);
INSERT INTO stock VALUES (15);

CREATE FUNCTION record_payment(text) RETURNS void LANGUAGE sql
AS 'INSERT INTO payments VALUES ($1) ON CONFLICT DO NOTHING';
