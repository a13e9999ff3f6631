CREATE TABLE orders (id text PRIMARY KEY, placed_by text, paid_by text);
