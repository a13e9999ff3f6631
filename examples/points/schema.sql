CREATE TABLE seen (id text PRIMARY KEY);
CREATE TABLE points (customer text PRIMARY KEY, total bigint NOT NULL);
INSERT INTO points VALUES ('ann', 0);
