CREATE TABLE accounts (id text PRIMARY KEY, balance bigint NOT NULL);
CREATE TABLE withdrawals (id text PRIMARY KEY, account text NOT NULL, status text NOT NULL);
