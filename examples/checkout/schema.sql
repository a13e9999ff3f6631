CREATE TABLE orders (id text PRIMARY KEY, cart text NOT NULL UNIQUE, status text NOT NULL);
