CREATE TABLE accounts (id text PRIMARY KEY, balance integer);
CREATE TABLE decisions (id text PRIMARY KEY, account text, verdict text);
CREATE TABLE payouts (account text);
CREATE TABLE claims (account text PRIMARY KEY);
