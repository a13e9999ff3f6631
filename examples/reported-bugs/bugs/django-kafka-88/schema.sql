CREATE TABLE invoices (order_id text PRIMARY KEY, amount integer NOT NULL);
