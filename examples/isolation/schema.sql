CREATE TABLE counters (id varchar(32) PRIMARY KEY, total bigint NOT NULL);
CREATE TABLE doctors (
    shift varchar(32),
    number integer,
    on_call boolean NOT NULL,
    PRIMARY KEY (shift, number)
);
