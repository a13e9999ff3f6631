CREATE TABLE entries (
    transfer text,
    account text,
    amount bigint NOT NULL,
    PRIMARY KEY (transfer, account)
);
