-- The columns that the events processor reads, with one metric, one subscription and one charge.
CREATE TABLE billable_metrics (
    id text PRIMARY KEY,
    organization_id text,
    code text,
    aggregation_type integer,
    field_name text,
    expression text,
    created_at timestamp DEFAULT '2020-01-01',
    updated_at timestamp DEFAULT '2020-01-01',
    deleted_at timestamp
);
INSERT INTO billable_metrics VALUES ('metric', 'shop', 'orders', 1, 'amount', '');

CREATE TABLE subscriptions (
    id text PRIMARY KEY,
    organization_id text,
    external_id text,
    plan_id text,
    created_at timestamp DEFAULT '2020-01-01',
    updated_at timestamp DEFAULT '2020-01-01',
    started_at timestamp DEFAULT '2020-01-01',
    terminated_at timestamp
);
INSERT INTO subscriptions VALUES ('subscription', 'shop', 'customer', 'plan');

CREATE TABLE flat_filters (
    organization_id text,
    billable_metric_code text,
    plan_id text,
    charge_id text,
    charge_updated_at timestamp DEFAULT '2020-01-01',
    pay_in_advance boolean DEFAULT false
);
INSERT INTO flat_filters VALUES ('shop', 'orders', 'plan', 'charge');
