CREATE TABLE parcels (id text PRIMARY KEY, scan integer NOT NULL, status text NOT NULL);
